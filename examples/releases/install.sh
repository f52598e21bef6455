#!/usr/bin/env bash
# Installs the systems under `installed/`. Run it as root, with micromamba, mmdebstrap, umoci and pip.
set -euo pipefail
mkdir "$(dirname "$0")/installed"
cd "$(dirname "$0")/installed"

conda() { micromamba create --quiet --yes --channel conda-forge --prefix "$PWD/$1" "${@:2}"; }
debian() {
  mmdebstrap --quiet --variant=extract --include="$2,dash,coreutils,base-files,libc-bin" trixie "$1" \
    "deb http://deb.debian.org/debian trixie main"
}
pack() {
  umoci init --layout layout
  umoci new --image layout:latest
  umoci insert --image layout:latest "$1" /
  umoci gc --layout layout
  tar -cf "$1.tar" -C layout .
  rm -r layout "$1"
}

pip install --quiet --target site pika==1.5.* pymongo==4.20.* pymysql==1.2.* redis==8.2.* async-timeout==5.0.*
conda garage garage=2.2.0
conda kvrocks kvrocks=2.14.0
conda mongodb mongodb=8.3.7
conda nomad nomad=1.11.3
conda valkey valkey-server=9.1.0
conda vault vault=2.0.1

conda mysql mysql-server=9.6.0
echo "CREATE DATABASE test; CREATE TABLE test.lists (id int PRIMARY KEY, list text);
CREATE USER test; GRANT ALL ON test.* TO test;" >mysql.sql
mysql/bin/mysqld --no-defaults --initialize-insecure --user=root --datadir="$PWD/mysql-data" \
  --innodb-redo-log-capacity=8M --init-file="$PWD/mysql.sql"

debian dqlite go-dqlite
pack dqlite

debian rabbitmq bash,grep,hostname,mawk,procps,sed
conda rabbitmq/opt/rabbitmq --relocate-prefix /opt/rabbitmq rabbitmq-server=4.2.5
pack rabbitmq

# `cargo ci all findings` tells by this copy that the installation is complete and current.
cp ../install.sh .
