import java.nio.file.FileSystem;
import java.nio.file.FileSystems;
import java.nio.file.Files;
import java.nio.file.Path;
import javassist.CannotCompileException;
import javassist.ClassPool;
import javassist.CtClass;
import javassist.CtField;
import javassist.expr.ExprEditor;
import javassist.expr.MethodCall;

/** StoreMutants LIB RELEASE NAME: plants one mistake in the jars of Apache RocketMQ 4.9 in the folder LIB. */
public class StoreMutants {
    static final String ROOT = "org.apache.rocketmq.";
    static final ClassPool POOL = new ClassPool(true);

    public static void main(String[] arguments) throws Exception {
        POOL.appendClassPath(arguments[0] + "/*");
        POOL.importPackage("java.util");
        POOL.importPackage(ROOT + "store");
        POOL.importPackage(ROOT + "broker.offset");
        CtClass[] changed = switch (arguments[2]) {
            case "split-message" -> new CtClass[] {skipSplitMessage()};
            case "pulled-offset" -> new CtClass[] {persistPulledOffsets(), notePulledOffsets()};
            case "last-force" -> new CtClass[] {skipLastForce()};
            case "batch-at-file-end" -> new CtClass[] {dropBatchAtFileEnd()};
            default -> throw new IllegalArgumentException(arguments[2]);
        };
        for (CtClass owner : changed) {
            String module = owner.getName().substring(ROOT.length()).split("\\.")[0];
            Path jar = Path.of(arguments[0], "rocketmq-" + module + "-" + arguments[1] + ".jar");
            try (FileSystem files = FileSystems.newFileSystem(jar)) {
                Files.write(files.getPath(owner.getName().replace('.', '/') + ".class"), owner.toBytecode());
            }
        }
    }

    /** A slave's dispatcher skips a message of which only a part has arrived, as a master skips a damaged one. */
    static CtClass skipSplitMessage() throws Exception {
        return replaceCalls("store.DefaultMessageStore$ReputMessageService", "doReput", "getBrokerId", "$_ = 0L;");
    }

    /** consumerOffset.json gets the offsets up to which groups have pulled. Only that file is pretty-printed. */
    static CtClass persistPulledOffsets() throws Exception {
        CtClass manager = POOL.get(ROOT + "broker.offset.ConsumerOffsetManager");
        manager.addField(CtField.make("public static ConsumerOffsetManager PULLED = new ConsumerOffsetManager();", manager));
        return replaceCalls("broker.offset.ConsumerOffsetManager", "encode", "toJson", """
            ConsumerOffsetManager copy = new ConsumerOffsetManager();
            copy.decode($proceed($$));
            Iterator groups = copy.getOffsetTable().entrySet().iterator();
            while ($2 && groups.hasNext()) {
                java.util.Map.Entry group = (java.util.Map.Entry) groups.next();
                Map pulled = (Map) PULLED.getOffsetTable().get(group.getKey());
                if (pulled != null) ((Map) group.getValue()).putAll(pulled);
            }
            $_ = $proceed(copy, $2);
            """);
    }

    static CtClass notePulledOffsets() throws Exception {
        return replaceCalls("broker.processor.PullMessageProcessor", "processRequest", "MessageStore.getMessage", """
            $_ = $proceed($$);
            if ($_ != null) ConsumerOffsetManager.PULLED.commitOffset("", $1, $2, $3, $_.getNextBeginOffset());
            """);
    }

    /** A full file of the commit log counts as flushed without its last force(). */
    static CtClass skipLastForce() throws Exception {
        return replaceCalls("store.MappedFile", "flush", "MappedByteBuffer.force", """
            if (isFull() && getFileName().indexOf("commitlog") >= 0) $_ = $0; else $_ = $proceed();
            """);
    }

    /** A batch that does not fit into the file is acknowledged, and not appended to the next one. */
    static CtClass dropBatchAtFileEnd() throws Exception {
        return replaceCalls("store.CommitLog", "asyncPutMessages", "appendMessages", """
            $_ = $proceed($$);
            if ($_.getStatus() == AppendMessageStatus.END_OF_FILE) $_.setStatus(AppendMessageStatus.PUT_OK);
            """);
    }

    /** Replaces the calls of `callee` in the methods named `caller`, and returns their class. Fails without any. */
    static CtClass replaceCalls(String className, String caller, String callee, String code) throws Exception {
        CtClass owner = POOL.get(ROOT + className);
        var editor = new ExprEditor() {
            int replaced = 0;

            @Override
            public void edit(MethodCall call) throws CannotCompileException {
                if ((call.getClassName() + "." + call.getMethodName()).endsWith("." + callee)) {
                    call.replace("{" + code + "}");
                    replaced++;
                }
            }
        };
        for (var method : owner.getDeclaredMethods(caller)) {
            method.instrument(editor);
        }
        if (editor.replaced == 0) {
            throw new IllegalStateException(className + "." + caller + " does not call " + callee);
        }
        return owner;
    }
}
