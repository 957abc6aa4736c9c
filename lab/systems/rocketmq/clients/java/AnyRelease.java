import java.lang.reflect.Field;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.util.Arrays;

/** Reaches those parts of the client by reflection that are private, or that differ between its releases. */
final class AnyRelease {
    /** The public method with one of these names; null if the release has none. */
    static Method method(Class<?> type, int parameters, String... names) {
        return Arrays.stream(type.getMethods())
            .filter(one -> one.getParameterCount() == parameters && Arrays.asList(names).contains(one.getName()))
            .findFirst().orElse(null);
    }

    static Field field(Class<?> type, String name) throws NoSuchFieldException {
        Field field = type.getDeclaredField(name);
        field.setAccessible(true);
        return field;
    }

    /** Calls a method, and throws what the method itself has thrown. */
    static Object call(Object target, Method method, Object... args) throws Exception {
        try {
            return method.invoke(target, args);
        } catch (InvocationTargetException failure) {
            if (failure.getCause() instanceof Error) {
                throw (Error) failure.getCause();
            }
            throw (Exception) failure.getCause();
        }
    }

    /** Calls a setter if the release has it, and returns whether it has. */
    static boolean set(Object target, String setter, int value) throws Exception {
        Method method = method(target.getClass(), 1, setter);
        if (method != null) {
            call(target, method, value);
        }
        return method != null;
    }

    private AnyRelease() {
    }
}
