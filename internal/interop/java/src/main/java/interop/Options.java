package interop;

import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** Reads the arguments that follow a broker's port: {@code NAME} or {@code NAME=VALUE}. */
final class Options {
    private Options() {}

    static Map<String, String> of(String[] args, String... known) {
        Map<String, String> options = new HashMap<>();
        for (String arg : List.of(args).subList(1, args.length)) {
            String[] pair = arg.split("=", 2);
            if (!List.of(known).contains(pair[0])) {
                throw new IllegalArgumentException("unknown option " + pair[0] + ", want one of " + List.of(known));
            }
            options.put(pair[0], pair.length == 2 ? pair[1] : "");
        }
        return options;
    }
}
