package bench;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HexFormat;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/** The inputs shared with the Go benchmarks, which write the file: each line has a name and bytes in hex. */
final class Inputs {
    /** The system property with the file's name. JMH's JVMs inherit it. */
    static final String FILE = "bench.inputs";

    private final Map<String, byte[]> bytes = new LinkedHashMap<>();

    private Inputs() {}

    static Inputs read() {
        List<String> lines;
        try {
            lines = Files.readAllLines(Path.of(System.getProperty(FILE)));
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
        Inputs inputs = new Inputs();
        for (String line : lines) {
            int space = line.lastIndexOf(' ');
            inputs.bytes.put(line.substring(0, space), HexFormat.of().parseHex(line.substring(space + 1)));
        }
        return inputs;
    }

    byte[] bytes(String name) {
        byte[] b = bytes.get(name);
        if (b == null) {
            throw new IllegalArgumentException("no input is called " + name);
        }
        return b;
    }

    String string(String name) {
        return new String(bytes(name), java.nio.charset.StandardCharsets.UTF_8);
    }
}
