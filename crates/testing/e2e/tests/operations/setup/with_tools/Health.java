import java.io.File;
import java.io.FileInputStream;
import java.net.URI;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;

/** Prints the page at a URL, with client.p12 and the authorities that etcdctl would use. */
class Health {
    public static void main(String[] arguments) throws Exception {
        var password = "secret".toCharArray();
        var keys = KeyManagerFactory.getInstance(KeyManagerFactory.getDefaultAlgorithm());
        keys.init(KeyStore.getInstance(new File("client.p12"), password), password);

        var authorities = KeyStore.getInstance("PKCS12");
        authorities.load(null, null);
        var file = new FileInputStream(System.getenv("ETCDCTL_CACERT"));
        for (var authority : CertificateFactory.getInstance("X.509").generateCertificates(file)) {
            authorities.setCertificateEntry("authority" + authorities.size(), authority);
        }
        var trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
        trust.init(authorities);

        var context = SSLContext.getInstance("TLS");
        context.init(keys.getKeyManagers(), trust.getTrustManagers(), null);
        SSLContext.setDefault(context);
        URI.create(arguments[0]).toURL().openStream().transferTo(System.out);
    }
}
