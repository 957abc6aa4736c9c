import java.io.FileInputStream;
import java.io.FileOutputStream;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;

/** Writes the certificates of PEM files into a new trust store: java TrustStore.java STORE PEM... */
public class TrustStore {
    public static void main(String[] arguments) throws Exception {
        var store = KeyStore.getInstance("JKS");
        store.load(null, null);
        for (int index = 1; index < arguments.length; index++) {
            try (var bundle = new FileInputStream(arguments[index])) {
                for (var certificate : CertificateFactory.getInstance("X.509").generateCertificates(bundle)) {
                    store.setCertificateEntry("authority-" + store.size(), certificate);
                }
            }
        }
        try (var file = new FileOutputStream(arguments[0])) {
            store.store(file, new char[0]);
        }
    }
}
