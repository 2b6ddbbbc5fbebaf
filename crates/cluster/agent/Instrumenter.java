package highwater.agent;

import java.lang.instrument.ClassFileTransformer;
import java.lang.instrument.Instrumentation;
import java.lang.instrument.UnmodifiableClassException;
import java.security.ProtectionDomain;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.objectweb.asm.ClassReader;
import org.objectweb.asm.ClassVisitor;
import org.objectweb.asm.ClassWriter;
import org.objectweb.asm.MethodVisitor;
import org.objectweb.asm.Opcodes;
import org.objectweb.asm.Type;

/**
 * Inserts calls of {@link Agent#reach} into loaded classes.
 *
 * <p>The JVM starts each retransformation from the original class file, so every point that was
 * ever requested is inserted again. The calls add no branches, which keeps stack map frames valid.
 */
final class Instrumenter implements ClassFileTransformer {
    private final Instrumentation instrumentation;
    private final Set<String> requested = ConcurrentHashMap.newKeySet();
    private final Set<String> inserted = ConcurrentHashMap.newKeySet();

    Instrumenter(Instrumentation instrumentation) {
        this.instrumentation = instrumentation;
    }

    /** Instruments the {@code entry} or {@code exit} of methods, and returns those points. */
    Set<String> instrument(List<Method> methods, String edge)
            throws ClassNotFoundException, UnmodifiableClassException {
        Set<String> points = new HashSet<>();
        Set<Class<?>> classes = new HashSet<>();
        for (Method method : methods) {
            points.add(point(edge, method.owner(), method.name(), method.descriptor()));
            classes.add(Class.forName(method.owner(), false, ClassLoader.getSystemClassLoader()));
        }
        requested.addAll(points);
        // The transformer stays registered only briefly, so other classes load without it.
        instrumentation.addTransformer(this, true);
        try {
            instrumentation.retransformClasses(classes.toArray(Class<?>[]::new));
        } finally {
            instrumentation.removeTransformer(this);
        }
        // The JVM ignores a transformer's exceptions. An exit is also missing if a method only throws.
        points.retainAll(inserted);
        if (points.isEmpty()) {
            throw new IllegalStateException("the method has no " + edge + " that can be instrumented");
        }
        return points;
    }

    @Override
    public byte[] transform(
            ClassLoader loader, String name, Class<?> loaded, ProtectionDomain domain, byte[] bytes) {
        if (loaded == null) {
            return null;
        }
        Set<String> points = new HashSet<>();
        ClassReader reader = new ClassReader(bytes);
        ClassWriter writer = new ClassWriter(reader, 0);
        reader.accept(new ClassVisitor(Opcodes.ASM9, writer) {
            @Override
            public MethodVisitor visitMethod(
                    int access, String method, String descriptor, String signature, String[] thrown) {
                MethodVisitor next = super.visitMethod(access, method, descriptor, signature, thrown);
                String entry = point("entry", loaded.getName(), method, descriptor);
                String exit = point("exit", loaded.getName(), method, descriptor);
                boolean isRequested = requested.contains(entry) || requested.contains(exit);
                return isRequested ? new Inserter(next, entry, exit, points) : next;
            }
        }, 0);
        byte[] transformed = writer.toByteArray();
        inserted.addAll(points);
        return transformed;
    }

    private static String point(String edge, String owner, String method, String descriptor) {
        return edge + " " + owner + "." + method + descriptor;
    }

    private final class Inserter extends MethodVisitor {
        private final String entry;
        private final String exit;
        private final Set<String> points;

        Inserter(MethodVisitor next, String entry, String exit, Set<String> points) {
            super(Opcodes.ASM9, next);
            this.entry = entry;
            this.exit = exit;
            this.points = points;
        }

        @Override
        public void visitCode() {
            super.visitCode();
            insert(entry);
        }

        @Override
        public void visitInsn(int opcode) {
            if (opcode >= Opcodes.IRETURN && opcode <= Opcodes.RETURN) {
                insert(exit);
            }
            super.visitInsn(opcode);
        }

        @Override
        public void visitMaxs(int maxStack, int maxLocals) {
            super.visitMaxs(maxStack + 1, maxLocals);
        }

        private void insert(String point) {
            if (requested.contains(point)) {
                super.visitLdcInsn(point);
                String agent = Type.getInternalName(Agent.class);
                super.visitMethodInsn(Opcodes.INVOKESTATIC, agent, "reach", "(Ljava/lang/String;)V", false);
                points.add(point);
            }
        }
    }
}
