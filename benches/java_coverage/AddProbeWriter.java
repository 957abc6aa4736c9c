import java.nio.file.FileSystem;
import java.nio.file.FileSystems;
import java.nio.file.Files;
import java.nio.file.Path;
import javassist.ClassPool;
import javassist.CtClass;
import javassist.CtField;
import javassist.CtMethod;
import javassist.CtNewConstructor;

/**
 * AddProbeWriter JAR MAIN_CLASS FOLDER: makes a program write JaCoCo's probes into a new file in FOLDER every second.
 * JaCoCo itself writes them at the exit, which a killed process never reaches.
 */
public class AddProbeWriter {
    public static void main(String[] arguments) throws Exception {
        Path jar = Path.of(arguments[0]);
        ClassPool pool = new ClassPool(true);
        pool.appendClassPath(jar.getParent() + "/*");
        pool.importPackage("java.io");
        CtClass writer = pool.makeClass("ProbeWriter", pool.get("java.lang.Thread"));
        writer.addConstructor(CtNewConstructor.defaultConstructor(writer));
        writer.addField(CtField.make("String folder;", writer), CtField.Initializer.constant(arguments[2]));
        writer.addMethod(CtMethod.make("""
            public void run() {
                File partial = new File(folder, java.util.UUID.randomUUID().toString());
                while (true) {
                    Thread.sleep(1000L);
                    try {
                        byte[] probes = org.jacoco.agent.rt.RT.getAgent().getExecutionData(false);
                        FileOutputStream output = new FileOutputStream(partial);
                        output.write(probes);
                        output.close();
                        partial.renameTo(new File(partial.getPath() + ".exec"));
                    } catch (IOException error) {
                        error.printStackTrace();
                    }
                }
            }
            """, writer));
        CtClass program = pool.get(arguments[1]);
        program.getDeclaredMethod("main").insertBefore(
            "{ Thread writer = new ProbeWriter(); writer.setDaemon(true); writer.start(); }");
        try (FileSystem files = FileSystems.newFileSystem(jar)) {
            for (CtClass changed : new CtClass[] {writer, program}) {
                changed.getClassFile().setMajorVersion(program.getClassFile2().getMajorVersion());
                Files.write(files.getPath(changed.getName().replace('.', '/') + ".class"), changed.toBytecode());
            }
            Files.writeString(files.getPath("jacoco-agent.properties"), "output=none\nsessionid=broker\n");
        }
    }
}
