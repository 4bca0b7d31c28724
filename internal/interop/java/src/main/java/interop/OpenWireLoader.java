package interop;

import java.io.IOException;
import java.net.URISyntaxException;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.DirectoryStream;
import java.nio.file.Files;
import java.nio.file.Path;

/**
 * Loads Artemis's OpenWire module from target/openwire. The module needs an older activemq-client than ActiveMQ Classic does, so
 * these jars come before the class path.
 */
final class OpenWireLoader extends URLClassLoader {
    OpenWireLoader() throws IOException, URISyntaxException {
        super(new URL[0], OpenWireLoader.class.getClassLoader());
        Path classes = Path.of(OpenWireLoader.class.getProtectionDomain().getCodeSource().getLocation().toURI());
        try (DirectoryStream<Path> jars = Files.newDirectoryStream(classes.resolveSibling("openwire"))) {
            for (Path jar : jars) {
                addURL(jar.toUri().toURL());
            }
        }
    }

    @Override
    protected synchronized Class<?> loadClass(String name, boolean resolve) throws ClassNotFoundException {
        Class<?> loaded = findLoadedClass(name);
        if (loaded != null) {
            return loaded;
        }
        try {
            return findClass(name);
        } catch (ClassNotFoundException e) {
            return super.loadClass(name, resolve);
        }
    }

    @Override
    public URL getResource(String name) {
        URL own = findResource(name);
        return own != null ? own : super.getResource(name);
    }
}
