# The whole lab; docs/machines.md has the details.
#   docker build -t brokerlab .
#   docker run --rm -it --privileged -v "$PWD:$PWD" -w "$PWD" -v brokerlab:/cache brokerlab run demo
ARG BASE=docker.io/library/python:3.15-slim-trixie
FROM $BASE

# gcc builds the checkers' core now, and the library of the fault `clock` in a run.
RUN apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
        ca-certificates crun e2fsprogs gcc git iproute2 iptables libc6-dev libnftables1 mount procps \
        tini xfsprogs \
    && rm -rf /var/lib/apt/lists/* && python3 -m venv /opt/lab
ENV PATH=/opt/lab/bin:/usr/local/bin:/usr/sbin:/usr/bin LANG=C.UTF-8 PIP_NO_CACHE_DIR=1

# The libraries come before the sources, so that a change of those does not install them again. The brokers' client
# libraries are among them, since what a run installs is gone with its container.
COPY pyproject.toml constraints.txt bin/requirements.py /src/
RUN cd /src && python requirements.py nats valkey kafka rabbitmq fetch grpc source >requirements.txt \
    && pip install --constraint constraints.txt --requirement requirements.txt

COPY . /src
ARG COMMIT=unknown
RUN echo "$COMMIT" >/src/lab/commit.txt && chmod -R a+rX /src && pip install --no-deps /src && rm -rf /src/build

ENV XDG_CACHE_HOME=/cache BROKERLAB_IN_IMAGE=1
# Servers for a machine without internet, such as "rocketmq:5.5.1 valkey".
ARG SERVERS=
RUN mkdir -m 1777 /cache && for server in $SERVERS; do lab fetch $(echo "$server" | tr : ' ') || exit; done

WORKDIR /work
ENTRYPOINT ["tini", "--", "python", "-P", "/src/bin/in_container.py"]
CMD ["--help"]
