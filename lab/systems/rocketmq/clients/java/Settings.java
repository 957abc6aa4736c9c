import java.util.HashMap;
import java.util.Map;

import org.apache.rocketmq.client.ClientConfig;

/** The settings that all clients of this program share. */
final class Settings {
    private static final int NEVER_MS = 24 * 3600 * 1000;
    private final Map<String, String> given = new HashMap<>();

    Settings(String[] args) {
        for (String arg : args) {
            int equals = arg.indexOf('=');
            given.put(arg.substring(0, equals), arg.substring(equals + 1));
        }
    }

    String text(String key) {
        String value = given.get(key);
        if (value == null) {
            throw new IllegalArgumentException("argument missing: " + key + "=...");
        }
        return value;
    }

    int number(String key) {
        return Integer.parseInt(text(key));
    }

    /** A number from 0 to 1; 0 if it is not given. */
    double share(String key) {
        return Double.parseDouble(given.getOrDefault(key, "0"));
    }

    boolean isOn(String key) {
        return "1".equals(given.get(key));
    }

    /** Applies the settings to a producer or consumer; offsets are committed only when the lab requests it. */
    void configure(ClientConfig config, String instance) throws Exception {
        config.setNamesrvAddr(text("names"));
        config.setClientIP(text("address"));
        config.setInstanceName(instance);
        config.setPollNameServerInterval(number("poll"));
        AnyRelease.set(config, "setMqClientApiTimeout", number("timeout")); // always 3 s before 4.9.2
        config.setPersistConsumerOffsetInterval(NEVER_MS);
        config.setVipChannelEnabled(false);
    }
}
