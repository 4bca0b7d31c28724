#!/bin/sh
# Runs the rabbitmq-server of PATH on 127.0.0.1, with default settings and all its files in DIR.
# With NODE it is a node of that name for a cluster, and uses an epmd that already runs.
# If STOMP_PORT and MQTT_PORT are set, it also runs the plugins for those protocols.
set -eu
[ $# = 4 ] || [ $# = 5 ] || { echo "usage: $0 DIR AMQP-PORT DISTRIBUTION-PORT EPMD-PORT [NODE]" >&2; exit 2; }
command -v rabbitmq-server >/dev/null || { echo "rabbitmq-server is not in PATH: run .ci/install" >&2; exit 1; }
mkdir -p "$1"
dir=$(cd "$1" && pwd)
export LANG=C.UTF-8 ERL_EPMD_ADDRESS=127.0.0.1 ERL_EPMD_PORT="$4"

if [ -n "${STOMP_PORT:-}${MQTT_PORT:-}" ]; then
	echo '[rabbitmq_stomp,rabbitmq_mqtt].' >"$dir/enabled_plugins"
	printf '%s.listeners.tcp.1 = 127.0.0.1:%s\n' stomp "$STOMP_PORT" mqtt "$MQTT_PORT" >"$dir/rabbitmq.conf"
fi

# Erlang would start epmd as a daemon, which outlives the broker.
if [ $# = 4 ]; then
	epmd &
	trap 'kill $!' EXIT
	trap exit INT TERM
	until epmd -names >/dev/null 2>&1; do kill -0 $! && sleep 0.1 || exit; done
else
	epmd -names >/dev/null
fi

HOME="$dir" ERL_CRASH_DUMP_SECONDS=0 \
	RABBITMQ_CONF_ENV_FILE="$dir/rabbitmq-env.conf" RABBITMQ_CONFIG_FILE="$dir/rabbitmq" \
	RABBITMQ_ENABLED_PLUGINS_FILE="$dir/enabled_plugins" RABBITMQ_MNESIA_BASE="$dir/data" \
	RABBITMQ_LOG_BASE="$dir" RABBITMQ_LOGS=- RABBITMQ_LOG=warning \
	RABBITMQ_USE_LONGNAME=true RABBITMQ_NODENAME="${5:-interop}@127.0.0.1" \
	RABBITMQ_NODE_IP_ADDRESS=127.0.0.1 RABBITMQ_NODE_PORT="$2" RABBITMQ_DIST_PORT="$3" \
	ERL_FLAGS="-kernel inet_dist_use_interface {127,0,0,1}" \
	rabbitmq-server
