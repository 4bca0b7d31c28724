#!/usr/bin/env bash
# Compiles the Java programs, and fetches their jars.
set -eu
cd "$(dirname "$0")"
# Maven never removes a jar, so after a change of versions the class path would have both.
cmp -s pom.xml target/pom.xml || rm -rf target/pom.xml target/lib target/openwire
mvn --batch-mode --quiet compile
cp pom.xml target/
