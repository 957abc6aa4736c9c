import java.io.FileInputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Properties;

/** Loads files with a vendor's own classes, and writes the settings in force beside each. A refused file gets none. */
public class Loaded {
    public static void main(String[] arguments) throws Exception {
        for (int index = 1; index < arguments.length; index++) {
            Properties written = new Properties();
            try (var stream = new FileInputStream(arguments[index])) {
                written.load(stream);
            }
            Path options = Path.of(Path.of(arguments[index]).getParent() + ".options");
            if (Files.exists(options)) {
                List<String> words = new ArrayList<>(Files.readAllLines(options));
                words.add(0, arguments[index]);
                written = (Properties) Class.forName("kafka.Kafka").getMethod("getPropsFromArgs", String[].class)
                        .invoke(null, (Object) words.toArray(String[]::new));
            }
            StringBuilder lines = new StringBuilder();
            try {
                inForce(arguments[0], written).forEach((key, value) -> lines.append(key + "=" + value + "\n"));
            } catch (java.lang.reflect.InvocationTargetException refusal) {
                continue;
            }
            Files.writeString(Path.of(arguments[index] + ".loaded"), lines);
        }
    }

    static Map<?, ?> inForce(String name, Properties written) throws Exception {
        Class<?> type = Class.forName(name);
        if (name.contains("rocketmq")) {
            Class<?> mixAll = Class.forName("org.apache.rocketmq.common.MixAll");
            Object config = type.getConstructor().newInstance();
            mixAll.getMethod("properties2Object", Properties.class, Object.class).invoke(null, written, config);
            return (Map<?, ?>) mixAll.getMethod("object2Properties", Object.class).invoke(null, config);
        }
        Object config = name.endsWith("KafkaConfig")
                ? type.getMethod("fromProps", Properties.class).invoke(null, written)
                : type.getConstructor(Properties.class).newInstance(written);
        return (Map<?, ?>) type.getMethod("values").invoke(config);
    }
}
