# The toolchains for .ci/run, which installs all else from Debian. The workflows run it in this image.
FROM python:3.15-bookworm
COPY --from=rust:1.100-bookworm /usr/local/cargo /usr/local/cargo
COPY --from=rust:1.100-bookworm /usr/local/rustup /usr/local/rustup
COPY --from=golang:1.27-bookworm /usr/local/go /usr/local/go
COPY --from=maven:3.10-eclipse-temurin-25 /opt/java/openjdk /opt/java/openjdk
COPY --from=maven:3.10-eclipse-temurin-25 /usr/share/maven /usr/share/maven
ENV CARGO_HOME=/usr/local/cargo RUSTUP_HOME=/usr/local/rustup \
    PATH=/usr/local/cargo/bin:/usr/local/go/bin:/opt/java/openjdk/bin:/usr/share/maven/bin:$PATH
RUN rustup component add clippy rustfmt
