package main

// tables returns the tables of the mapping, in the order of internal/bench/README.md.
func tables() []table { return []table{messages(), ids(), selectors(), groups()} }

// ours returns this module's side of an operation in internal/bench.
func ours(op string) benchmark { return goBenchmark{benchPackage, op + "/lib=amqpjms"} }

func messages() table {
	compare := func(name, pkg, op string, protonJ ...benchmark) row {
		peers := append([]benchmark{goBenchmark{pkg, op + "/lib=go-amqp"}}, protonJ...)
		return row{name, []comparison{{goBenchmark{pkg, op + "/lib=amqpjms"}, peers}}}
	}
	decode := jmhBenchmark{"Messages.decode", "body=256 B"}
	return table{[]string{"operation", "ns", "allocations", "go-amqp", "proton-j"}, true, []row{
		compare("ParseHeader", benchPackage, "Header/ParseHeader", jmhBenchmark{method: "Headers.decode"}),
		compare("Header.AppendTo", benchPackage, "Header/Header.AppendTo", jmhBenchmark{method: "Headers.encode"}),
		compare("RawMessage.Parse", benchPackage, "Message/Parse/256 B", decode),
		compare("Parse, and read four fields", benchPackage, "Message/peek/256 B", jmhBenchmark{"Messages.peek", "body=256 B"}),
		compare("Parse and View.Parts", benchPackage, "Message/Parse and Parts/256 B", decode),
		compare("Parse and View.Parts, 1 MiB", benchPackage, "Message/Parse and Parts/1 MiB", jmhBenchmark{"Messages.decode", "body=1 MiB"}),
		compare("Producer.Stamp and Editor.Append", benchPackage, "Append/write, 256 B", jmhBenchmark{method: "Writing.write"}),
		compare("AppendExplicit", benchPackage, "Message/AppendExplicit, dst reused", jmhBenchmark{method: "Rewriting.header"}),
		compare("Parse and Change.AppendTo, one annotation set", benchPackage, "Change/Parse and Change.AppendTo/one annotation set"),
		compare("Forwarder.Append of a delayed message", benchPackage, "Producer/Forwarder.Append/not yet due"),
		compare("Prepare and MarshalBinary", benchPackage, "Producer/Prepare and MarshalBinary", jmhBenchmark{method: "Sending.send"}),
		compare("Editor's setters, Apply and MarshalBinary", rootPackage, "Editor/Editor, Apply and MarshalBinary/SetProperties"),
	}}
}

func ids() table {
	compare := func(name, kind string) row {
		parse := []benchmark{jmhBenchmark{"Ids.idObject", "kind=" + kind}}
		format := []benchmark{jmhBenchmark{"Ids.messageIdString", "kind=" + kind}}
		return row{name, []comparison{
			{ours("IDs/ParseID/" + kind), parse},
			{ours("IDs/JMSMessageID/" + kind), format},
			{ours("IDs/AppendMessageID/" + kind), format},
		}}
	}
	return table{[]string{"id", "ParseID", "speedup", "JMSMessageID", "speedup", "AppendMessageID", "speedup"}, false, []row{
		compare("string with ID:", "string with ID:"),
		compare("string without ID:", "string without ID:"),
		compare("string with a type prefix", "string with a marker"),
		compare("ulong of 6 digits", "small ulong"),
		compare("ulong of 20 digits", "ulong"),
		compare("uuid", "uuid"),
		compare("binary of 16 bytes", "binary"),
		compare("binary of 24 bytes", "long binary"),
	}}
}

func selectors() table {
	t := table{head: []string{"operation", "ns", "allocations", "Classic", "Artemis", "Broker-J"}, allocations: true}
	for _, selector := range []string{"one property", "three conditions", "LIKE"} {
		compare := func(op, methodPrefix string) row {
			c := comparison{ours: ours("Selectors/" + op + "/" + selector)}
			for _, broker := range []string{"ActiveMQ", "Artemis", "BrokerJ"} {
				c.peers = append(c.peers, jmhBenchmark{"Selectors." + methodPrefix + broker, "selector=" + selector})
			}
			return row{op + ", " + selector, []comparison{c}}
		}
		t.rows = append(t.rows, compare("ParseSelector", "parse"), compare("Parse and Matches", "verdictOf"), compare("Matches", "match"))
	}
	return t
}

func groups() table {
	compare := func(name, op, size, method, params string) row {
		r := row{name: name}
		for _, strategy := range []string{"assigned", "shared"} {
			brokerJ := jmhBenchmark{method, "strategy=" + strategy + ";" + params}
			r.comparisons = append(r.comparisons, comparison{ours("Groups/" + op + "/" + strategy + size), []benchmark{brokerJ}})
		}
		return r
	}
	return table{[]string{"operation", "assigned", "speedup", "shared", "speedup"}, false, []row{
		compare("Add, Next and Settle, 10,000 groups in turn", "add, next, settle, 10,000 groups in turn", "", "GroupsThrough.through", "order=in turn"),
		compare("Add, Next and Settle, 10,000 groups at random", "add, next, settle, 10,000 groups at random", "", "GroupsThrough.through", "order=at random"),
		compare("Add, Next and Settle, 1,000 groups, consumers hold 100 each", "add, next, settle, 1000 groups, 100 messages held", "", "GroupsHolding.lap", ""),
		compare("first Next, behind 1,000 blocked messages", "first next, behind n blocked messages", "/n=1000", "GroupsFirstBehindBlocked.next", ""),
		compare("later Next, behind them", "next, behind n blocked messages", "/n=1000", "GroupsBehindBlocked.next", ""),
		compare("first Next, which refuses 100,000 groups (per group)", "first next, for each group refused", "", "GroupsFirstRefusal.next", ""),
		compare("later Next, past them", "next, past 100,000 refused groups", "", "GroupsPastRefused.next", ""),
		compare("Close, with 100,000 messages in 1,000 groups (per message)", "close, for each message, 1000 groups", "", "GroupsClose.close", ""),
	}}
}
