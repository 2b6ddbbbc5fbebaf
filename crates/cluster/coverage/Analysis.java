package highwater.coverage;

import java.io.File;
import java.io.IOException;
import java.io.PrintWriter;
import java.nio.charset.StandardCharsets;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.Arrays;
import java.util.Collections;
import java.util.HexFormat;
import java.util.List;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.zip.ZipEntry;
import java.util.zip.ZipFile;
import org.jacoco.core.analysis.Analyzer;
import org.jacoco.core.analysis.IClassCoverage;
import org.jacoco.core.analysis.IMethodCoverage;
import org.jacoco.core.data.ExecutionDataStore;
import org.jacoco.core.runtime.WildcardMatcher;
import org.jacoco.core.tools.ExecFileLoader;
import org.objectweb.asm.ClassReader;
import org.objectweb.asm.ClassVisitor;
import org.objectweb.asm.ClassWriter;
import org.objectweb.asm.Opcodes;
import org.objectweb.asm.Type;
import org.objectweb.asm.commons.ClassRemapper;
import org.objectweb.asm.commons.Remapper;
import org.objectweb.asm.tree.ClassNode;
import org.objectweb.asm.tree.MethodNode;

/**
 * Prints a line for each method of the measured classes, and one for each other class. The format is
 * described in {@code docs/reference/nights.md}.
 *
 * <p>Each line has a hash of the code. It ignores what an edit elsewhere in the file changes: line
 * numbers, the order of the constant pool, and the numbers in the names that compilers generate.
 */
public final class Analysis {
    private static final int HASH_BYTES = 8;
    private static final Pattern NUMBER = Pattern.compile("\\$\\d+");

    private final PrintWriter out = new PrintWriter(System.out, false, StandardCharsets.UTF_8);
    private final ExecutionDataStore executed;
    private final WildcardMatcher includes;
    private final WildcardMatcher excludes;

    private Analysis(ExecutionDataStore executed, String includes, String excludes) {
        this.executed = executed;
        this.includes = new WildcardMatcher(includes);
        this.excludes = new WildcardMatcher(excludes);
    }

    /** Takes the execution data, the agent's {@code includes} and {@code excludes}, and the jars. */
    public static void main(String[] args) throws IOException {
        ExecFileLoader loader = new ExecFileLoader();
        loader.load(new File(args[0]));
        Analysis analysis = new Analysis(loader.getExecutionDataStore(), args[1], args[2]);
        for (String jar : Arrays.copyOfRange(args, 3, args.length)) {
            analysis.analyzeJar(jar);
        }
        analysis.out.flush();
    }

    private void analyzeJar(String path) throws IOException {
        try (ZipFile jar = new ZipFile(path)) {
            for (ZipEntry entry : Collections.list(jar.entries())) {
                String name = entry.getName();
                if (name.endsWith(".class") && !name.startsWith("META-INF/") && !name.contains("/shaded/")) {
                    analyzeClass(jar.getInputStream(entry).readAllBytes(), path + "!" + name);
                }
            }
        }
    }

    private void analyzeClass(byte[] bytes, String location) throws IOException {
        ClassNode node = new ClassNode();
        new ClassReader(bytes).accept(node, ClassReader.SKIP_DEBUG | ClassReader.SKIP_FRAMES);
        String name = node.name.replace('/', '.');
        if (includes.matches(name) && !excludes.matches(name)) {
            new Analyzer(executed, coverage -> printMethods(node, coverage)).analyzeClass(bytes, location);
        } else {
            out.println(hash(node, node.methods) + "\t" + name);
        }
    }

    private void printMethods(ClassNode node, IClassCoverage coverage) {
        for (IMethodCoverage method : coverage.getMethods()) {
            List<MethodNode> code = node.methods.stream()
                .filter(it -> it.name.equals(method.getName()) && it.desc.equals(method.getDesc()))
                .toList();
            out.println(String.join(
                "\t",
                hash(node, code),
                node.name.replace('/', '.'),
                signature(method),
                String.valueOf(Math.max(method.getFirstLine(), 0)),
                String.valueOf(method.getMethodCounter().getCoveredCount()),
                String.valueOf(method.getBranchCounter().getCoveredCount()),
                String.valueOf(method.getBranchCounter().getTotalCount())));
        }
    }

    private static String signature(IMethodCoverage method) {
        return Arrays.stream(Type.getArgumentTypes(method.getDesc()))
            .map(Type::getClassName)
            .map(name -> name.substring(name.lastIndexOf('.') + 1))
            .collect(Collectors.joining(", ", method.getName() + "(", ")"));
    }

    /** Hashes a new class file that has only {@code methods}. */
    private static String hash(ClassNode node, List<MethodNode> methods) {
        ClassWriter writer = new ClassWriter(0);
        ClassVisitor visitor = new ClassRemapper(writer, new WithoutNumbers());
        visitor.visit(Opcodes.V17, Opcodes.ACC_PUBLIC, node.name, null, "java/lang/Object", null);
        methods.forEach(method -> method.accept(visitor));
        try {
            byte[] digest = MessageDigest.getInstance("SHA-256").digest(writer.toByteArray());
            return HexFormat.of().formatHex(digest, 0, HASH_BYTES);
        } catch (NoSuchAlgorithmException e) {
            throw new IllegalStateException(e);
        }
    }

    /** Renames {@code lambda$append$3} to {@code lambda$append}, and {@code Log$2} to {@code Log}. */
    private static final class WithoutNumbers extends Remapper {
        WithoutNumbers() {
            super(Opcodes.ASM9);
        }

        @Override
        public String map(String internalName) {
            return strip(internalName);
        }

        @Override
        public String mapMethodName(String owner, String name, String descriptor) {
            return strip(name);
        }

        @Override
        public String mapFieldName(String owner, String name, String descriptor) {
            return strip(name);
        }

        private static String strip(String name) {
            return name.indexOf('$') < 0 ? name : NUMBER.matcher(name).replaceAll("");
        }
    }
}
