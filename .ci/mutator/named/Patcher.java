package mutant;

import java.io.IOException;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.LocalDateTime;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.stream.Stream;
import java.util.zip.ZipEntry;
import java.util.zip.ZipFile;
import java.util.zip.ZipOutputStream;
import javassist.CannotCompileException;
import javassist.ClassPool;
import javassist.CtClass;
import javassist.NotFoundException;

/**
 * Lists the named regressions, and compiles them into a copy of the jars of Kafka 4.4.0.
 *
 * <pre>
 * list                          prints SET, NAME, ORIGIN, RULE, SCHEDULE
 * apply LIBS NEW_LIBS SET...    writes the copy, and verifies the changed classes
 * </pre>
 */
public final class Patcher {
    private static final Map<String, List<Regression>> SETS = new TreeMap<>(Map.of(
        "development", Development.REGRESSIONS, "held-out", HeldOut.REGRESSIONS, "unseen", Unseen.REGRESSIONS));
    private static final List<String> IMPORTS = List.of(
        "mutant", "java.util", "org.apache.kafka.common.protocol", "org.apache.kafka.server.common",
        "org.apache.kafka.server.partition", "org.apache.kafka.server.replica",
        "org.apache.kafka.storage.internals.log");
    /** A fixed time makes the jars reproducible, so the rig reuses their class data archive. */
    private static final LocalDateTime ENTRY_TIME = LocalDateTime.of(2000, 1, 1, 0, 0);

    private Patcher() {}

    public static void main(String[] args)
        throws CannotCompileException, ClassNotFoundException, IOException, NotFoundException {
        if (args[0].equals("list")) {
            SETS.forEach((set, regressions) -> regressions.forEach(it ->
                System.out.println(String.join("\t", set, it.name(), it.origin(), it.rule(), it.schedule()))));
            return;
        }
        ClassPool pool = ClassPool.getDefault();
        IMPORTS.forEach(pool::importPackage);
        List<Path> jars;
        try (Stream<Path> files = Files.list(Path.of(args[1]))) {
            jars = files.filter(it -> it.toString().endsWith(".jar")).sorted().toList();
        }
        for (Path jar : jars) {
            pool.appendClassPath(jar.toString());
        }
        List<Regression> regressions = Stream.of(args).skip(3).flatMap(it -> SETS.get(it).stream()).toList();
        Map<String, byte[]> classes = compile(pool, regressions);
        byte[] hit = pool.get(Hit.class.getName()).toBytecode();
        List<URL> copies = new ArrayList<>();
        for (Path jar : jars) {
            Path copy = Path.of(args[2]).resolve(jar.getFileName());
            copy(jar, copy, classes, hit);
            copies.add(copy.toUri().toURL());
        }
        // A class that fails verification would otherwise show only as a broker that crashes.
        try (URLClassLoader loader =
                 new URLClassLoader(copies.toArray(URL[]::new), ClassLoader.getPlatformClassLoader())) {
            for (String name : classes.keySet()) {
                Class.forName(name, true, loader);
            }
        }
    }

    /** Returns the changed classes by name. */
    private static Map<String, byte[]> compile(ClassPool pool, List<Regression> regressions)
        throws CannotCompileException, IOException, NotFoundException {
        CtClass control = pool.get(Edit.REPLICATION_CONTROL);
        control.getDeclaredMethod("replay", pool.get(new String[] {"org.apache.kafka.common.metadata.TopicRecord"}))
            .insertBefore("Hit.nameTopic($1.topicId(), $1.name());");
        Map<String, CtClass> changed = new TreeMap<>(Map.of(control.getName(), control));
        for (Regression regression : regressions) {
            for (Edit edit : regression.edits()) {
                CtClass type = pool.get(edit.type());
                if (edit.apply(type, regression.name()) == 0) {
                    throw new NotFoundException(
                        regression.name() + " matches nothing in " + edit.type() + "." + edit.method());
                }
                changed.put(type.getName(), type);
            }
        }
        Map<String, byte[]> classes = new TreeMap<>();
        for (CtClass type : changed.values()) {
            classes.put(type.getName(), type.toBytecode());
        }
        return classes;
    }

    /** Copies a jar. If it has any of {@code classes}, replaces them and adds {@code hit}. */
    private static void copy(Path from, Path to, Map<String, byte[]> classes, byte[] hit) throws IOException {
        try (ZipFile jar = new ZipFile(from.toFile())) {
            if (jar.getEntry(entryName(Hit.class.getName())) != null) {
                throw new IOException(from + " already has regressions; expected a jar of stock Kafka");
            }
            Map<String, byte[]> replaced = new TreeMap<>();
            classes.forEach((name, bytes) -> replaced.put(entryName(name), bytes));
            if (replaced.keySet().stream().allMatch(it -> jar.getEntry(it) == null)) {
                Files.copy(from, to);
                return;
            }
            try (ZipOutputStream out = new ZipOutputStream(Files.newOutputStream(to))) {
                for (ZipEntry entry : Collections.list(jar.entries())) {
                    byte[] bytes = replaced.get(entry.getName());
                    write(out, entry.getName(), bytes != null ? bytes : jar.getInputStream(entry).readAllBytes());
                }
                write(out, entryName(Hit.class.getName()), hit);
            }
        }
    }

    private static void write(ZipOutputStream out, String name, byte[] bytes) throws IOException {
        ZipEntry entry = new ZipEntry(name);
        entry.setTimeLocal(ENTRY_TIME);
        out.putNextEntry(entry);
        out.write(bytes);
    }

    private static String entryName(String className) {
        return className.replace('.', '/') + ".class";
    }
}
