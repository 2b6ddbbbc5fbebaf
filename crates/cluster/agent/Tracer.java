package highwater.agent;

import java.io.File;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.OutputStream;
import java.lang.instrument.ClassFileTransformer;
import java.nio.charset.StandardCharsets;
import java.security.ProtectionDomain;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.Pattern;
import org.objectweb.asm.ClassReader;
import org.objectweb.asm.ClassVisitor;
import org.objectweb.asm.ClassWriter;
import org.objectweb.asm.MethodVisitor;
import org.objectweb.asm.Opcodes;
import org.objectweb.asm.Type;

/**
 * Records the calls of the methods at which a failpoint can change what other threads observe.
 *
 * <p>Such a method takes a lock, completes a future or declares {@link IOException}. Accessors are
 * left out. The selection uses only packages and bytecode, so it applies to every release.
 */
public final class Tracer implements ClassFileTransformer {
    /** The replication, log, coordinator and controller packages. */
    private static final Pattern TRACED = Pattern.compile(
        "(kafka/(cluster|coordinator|log|server)"
        + "|org/apache/kafka/(controller|coordinator|image/loader|queue|raft|storage"
        + "|server/(partition|purgatory|replica|transaction)))/.*");
    /** Generated and anonymous classes, and those that only keep statistics. */
    private static final Pattern IGNORED =
        Pattern.compile(".*(/generated/|Metric|Stats|Quota|\\$anon|\\$[0-9]|\\$\\$).*");
    private static final Pattern SYNCHRONIZING_CALL =
        Pattern.compile("lock|tryLock|in(Read|Write)?Lock\\w*|complete(Exceptionally)?");
    /** A method is recorded at most this often, which is less than the pause between two phases. */
    private static final long MIN_INTERVAL_MS = 200;
    private static final Map<String, Long> LAST_RECORDED_MS = new ConcurrentHashMap<>();

    private static volatile OutputStream calls;

    private Tracer() {}

    /** Returns a transformer whose methods append their calls to {@code file}. */
    static Tracer appendingTo(File file) throws IOException {
        calls = new FileOutputStream(file, true);
        return new Tracer();
    }

    /** Records a call. Instrumented methods call this. */
    public static void enter(String method) {
        long now = System.currentTimeMillis();
        if (now - LAST_RECORDED_MS.getOrDefault(method, 0L) < MIN_INTERVAL_MS) {
            return;
        }
        LAST_RECORDED_MS.put(method, now);
        try {
            calls.write((now + " " + method + "\n").getBytes(StandardCharsets.UTF_8));
        } catch (IOException e) {
            System.err.println("highwater: cannot record a call: " + e);
        }
    }

    @Override
    public byte[] transform(
            ClassLoader loader, String name, Class<?> loaded, ProtectionDomain domain, byte[] bytes) {
        if (name == null || !TRACED.matcher(name).matches() || IGNORED.matcher(name).matches()) {
            return null;
        }
        ClassReader reader = new ClassReader(bytes);
        Set<String> selected = select(reader);
        if (selected.isEmpty()) {
            return null;
        }
        ClassWriter writer = new ClassWriter(reader, 0);
        reader.accept(new ClassVisitor(Opcodes.ASM9, writer) {
            @Override
            public MethodVisitor visitMethod(
                    int access, String method, String descriptor, String signature, String[] thrown) {
                MethodVisitor next = super.visitMethod(access, method, descriptor, signature, thrown);
                String suffix = Method.listsIoException(thrown) ? " throws" : "";
                String line = name.replace('/', '.') + "." + method + suffix;
                return selected.contains(method + descriptor) ? new Inserter(next, line) : next;
            }
        }, 0);
        return writer.toByteArray();
    }

    /** Returns the names and descriptors of the methods to record. */
    private static Set<String> select(ClassReader reader) {
        Set<String> selected = new HashSet<>();
        reader.accept(new ClassVisitor(Opcodes.ASM9) {
            @Override
            public MethodVisitor visitMethod(
                    int access, String method, String descriptor, String signature, String[] thrown) {
                boolean isAccessor = descriptor.startsWith("()") && !descriptor.equals("()V");
                boolean isGenerated = (access & Opcodes.ACC_SYNTHETIC) != 0 || method.contains("$");
                if (isAccessor || isGenerated || method.startsWith("<")) {
                    return null;
                }
                if ((access & Opcodes.ACC_SYNCHRONIZED) != 0 || Method.listsIoException(thrown)) {
                    selected.add(method + descriptor);
                }
                return new MethodVisitor(Opcodes.ASM9) {
                    @Override
                    public void visitInsn(int opcode) {
                        if (opcode == Opcodes.MONITORENTER) {
                            selected.add(method + descriptor);
                        }
                    }

                    @Override
                    public void visitMethodInsn(
                            int opcode, String owner, String called, String type, boolean isInterface) {
                        if (SYNCHRONIZING_CALL.matcher(called).matches()) {
                            selected.add(method + descriptor);
                        }
                    }
                };
            }
        }, ClassReader.SKIP_DEBUG | ClassReader.SKIP_FRAMES);
        return selected;
    }

    private static final class Inserter extends MethodVisitor {
        private final String line;

        Inserter(MethodVisitor next, String line) {
            super(Opcodes.ASM9, next);
            this.line = line;
        }

        @Override
        public void visitCode() {
            super.visitCode();
            super.visitLdcInsn(line);
            String tracer = Type.getInternalName(Tracer.class);
            super.visitMethodInsn(Opcodes.INVOKESTATIC, tracer, "enter", "(Ljava/lang/String;)V", false);
        }

        @Override
        public void visitMaxs(int maxStack, int maxLocals) {
            super.visitMaxs(maxStack + 1, maxLocals);
        }
    }
}
