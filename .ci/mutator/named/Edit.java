package mutant;

import javassist.CannotCompileException;
import javassist.CtClass;
import javassist.CtMethod;
import javassist.expr.ExprEditor;
import javassist.expr.FieldAccess;
import javassist.expr.MethodCall;

/**
 * A fragment of Java that runs at one place in Kafka while its regression is enabled.
 *
 * <p>Javassist compiles it, so it has no generics, lambdas or boxing. {@code $1} is the first
 * argument, {@code $_} the result, and {@code $proceed} the replaced call or read. {@code HIT(p)}
 * logs that the regression took effect on partition p.
 *
 * @param method a name, or a prefix if it ends with a dollar sign, since compilers number lambdas
 * @param target the called method or the field, for the places that have one
 */
record Edit(String type, String method, Place place, String target, String code) {
    static final String PARTITION = "kafka.cluster.Partition";
    static final String STORAGE = "org.apache.kafka.storage.internals.log.";
    static final String CONTROLLER = "org.apache.kafka.controller.";
    static final String CHANGE_BUILDER = CONTROLLER + "PartitionChangeBuilder";
    static final String REPLICATION_CONTROL = CONTROLLER + "ReplicationControlManager";

    enum Place { BEFORE, AFTER, CALL, READ }

    static Edit before(String type, String method, String code) {
        return new Edit(type, method, Place.BEFORE, "", code);
    }

    static Edit after(String type, String method, String code) {
        return new Edit(type, method, Place.AFTER, "", code);
    }

    /** Replaces the calls of {@code callee}, which may start with its class. */
    static Edit call(String type, String method, String callee, String code) {
        return new Edit(type, method, Place.CALL, callee, code);
    }

    /** Replaces the reads of {@code field}. */
    static Edit read(String type, String method, String field, String code) {
        return new Edit(type, method, Place.READ, field, code);
    }

    /** Applies the edit to {@code owner}, and returns the number of places that it changed. */
    int apply(CtClass owner, String regression) throws CannotCompileException {
        String name = '"' + regression + '"';
        String guarded = "if (Hit.isEnabled(" + name + ")) {" + code.replace("HIT(", "Hit.log(" + name + ", ") + "}";
        Replacer replacer = new Replacer("{" + guarded + " else { $_ = $proceed($$); } }");
        int inserted = 0;
        for (CtMethod each : owner.getDeclaredMethods()) {
            if (method.endsWith("$") ? each.getName().startsWith(method) : each.getName().equals(method)) {
                switch (place) {
                    case BEFORE -> each.insertBefore(guarded);
                    case AFTER -> each.insertAfter(guarded);
                    case CALL, READ -> each.instrument(replacer);
                }
                inserted++;
            }
        }
        return target.isEmpty() ? inserted : replacer.replaced;
    }

    private final class Replacer extends ExprEditor {
        private final String replacement;
        private int replaced;

        Replacer(String replacement) {
            this.replacement = replacement;
        }

        @Override
        public void edit(MethodCall call) throws CannotCompileException {
            if (place == Place.CALL && (call.getClassName() + "." + call.getMethodName()).endsWith("." + target)) {
                call.replace(replacement);
                replaced++;
            }
        }

        @Override
        public void edit(FieldAccess access) throws CannotCompileException {
            if (place == Place.READ && access.isReader() && access.getFieldName().equals(target)) {
                access.replace(replacement);
                replaced++;
            }
        }
    }
}
