package main

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// A jmhBenchmark is a method of a class in ../java, such as Ids.idObject. Its params have the form
// name=value, and are separated by semicolons.
type jmhBenchmark struct{ method, params string }

func (w *workshop) inputs() string { return filepath.Join(w.dir, "inputs") }

// prepareJVM writes the inputs of the Go benchmarks for the Java side, and checks that the queue
// around Broker-J's group managers behaves like the broker.
func (w *workshop) prepareJVM() error {
	write := exec.Command(w.program(benchPackage), "-test.run=^TestPeerInputs$")
	write.Env = append(os.Environ(), "BENCH_INPUTS="+w.inputs())
	if _, err := output(write); err != nil {
		return err
	}
	_, err := output(java("bench.Traces", "testdata/broker-j-groups"))
	return err
}

func java(args ...string) *exec.Cmd {
	const target = "internal/bench/java/target/"
	return exec.Command("java", append([]string{"-cp", target + "classes" + string(os.PathListSeparator) + target + "lib/*"}, args...)...)
}

// start returns when the benchmark's JVM has warmed up, and waits for its turn; see Turns.java.
func (b jmhBenchmark) start(w *workshop) (runner, error) {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		return nil, err
	}
	defer listener.Close()
	length := w.scaled(measurement)
	ms := fmt.Sprint(length.Milliseconds(), "ms")
	// Without a heap that is touched at the start, page faults would slow the JVM long after its warm-up.
	flags := fmt.Sprintf(`-Xms512m -XX:+AlwaysPreTouch "-Dbench.inputs=%s" -Dbench.port=%d`, w.inputs(), listener.Addr().(*net.TCPAddr).Port)
	cmd := java(
		"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", // only for JMH's launcher, which then starts sooner
		"-Djmh.ignoreLock=true", // the JVMs of a row live at the same time
		"org.openjdk.jmh.Main", "^bench."+regexp.QuoteMeta(b.method)+"$", "-prof", "bench.Turns",
		"-f", "1", "-jvmArgs", flags, "-foe", "true", "-bm", "avgt", "-tu", "ns",
		"-wi", strconv.Itoa(int(w.scaled(warmUp)/length)), "-w", ms, "-i", strconv.Itoa(w.Rounds), "-r", ms)
	for _, param := range strings.FieldsFunc(b.params, func(c rune) bool { return c == ';' }) {
		cmd.Args = append(cmd.Args, "-p", param)
	}
	exited := make(chan error, 1)
	go func() {
		_, err := output(cmd)
		exited <- err
		listener.Close()
	}()
	conn, err := listener.Accept()
	if err != nil {
		return nil, cmp.Or(<-exited, fmt.Errorf("%s ended without a measurement", b.method))
	}
	return jmhRunner{conn, exited}, nil
}

// A jmhRunner has one JVM for all its measurements.
type jmhRunner struct {
	conn   net.Conn
	exited <-chan error
}

func (r jmhRunner) measure() (s sample, err error) {
	if _, err := r.conn.Write([]byte{0}); err != nil {
		return sample{}, err
	}
	err = binary.Read(r.conn, binary.BigEndian, &s.ns)
	return s, err
}

func (r jmhRunner) stop() error { return errors.Join(r.conn.Close(), <-r.exited) }
