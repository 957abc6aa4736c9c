import java.nio.file.FileSystem;
import java.nio.file.FileSystems;
import java.nio.file.Files;
import java.nio.file.Path;
import javassist.ClassPool;
import javassist.CtClass;

/** ReplaceMethod JAR CLASS METHOD RESULT: rewrites a jar so that a method only returns this expression. */
public class ReplaceMethod {
    public static void main(String[] arguments) throws Exception {
        Path jar = Path.of(arguments[0]);
        ClassPool pool = new ClassPool(true);
        pool.appendClassPath(jar.getParent() + "/*");
        CtClass owner = pool.get(arguments[1]);
        owner.getDeclaredMethod(arguments[2]).setBody("return " + arguments[3] + ";");
        byte[] changed = owner.toBytecode();
        try (FileSystem files = FileSystems.newFileSystem(jar)) {
            Files.write(files.getPath(owner.getName().replace('.', '/') + ".class"), changed);
        }
    }
}
