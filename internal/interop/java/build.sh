#!/usr/bin/env bash
# Compiles the Java programs, fetches their jars, and writes the JVM's options for them to target/options.
set -eu
cd "$(dirname "$0")"
inputs=$({ pwd && java -version 2>&1 && find build.sh pom.xml src -type f -exec cksum {} + | sort; } | cksum)
[ "$inputs" != "$(cat target/inputs 2>/dev/null)" ] || exit 0

# Maven never removes a jar, so after a change of versions the class path would have both.
rm -rf target/{inputs,agent,classes,lib,openwire,warmup}
mvn --batch-mode --quiet compile

# The ahead-of-time cache takes classes only from jars, and needs the same class path in every run.
jar --create --no-compress --file target/interop.jar -C target/classes .
cat >target/options <<-END
	-cp "$PWD/target/interop.jar$(printf ':%s' "$PWD"/target/lib/*.jar)"
	--enable-native-access=ALL-UNNAMED --sun-misc-unsafe-memory-access=allow # for Netty
	-XX:+UnlockDiagnosticVMOptions -XX:-AOTAdapterCaching # Java 25 would print warnings about cached adapters to standard output
END
java @target/options -Xmx512m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:AOTCacheOutput=target/interop.aot \
	interop.Warmup target/warmup >target/warmup.log 2>&1 || { cat target/warmup.log; exit 1; }
rm -r target/warmup
echo "\"-XX:AOTCache=$PWD/target/interop.aot\"" >>target/options
echo "$inputs" >target/inputs
