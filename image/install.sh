#!/bin/sh
# Installs SOURCE with its pinned dependencies into the new virtual environment PREFIX, as the content of the
# image. Both the Dockerfile and the test of the image run this file.
set -eu
source=$1
prefix=$2
export PIP_DISABLE_PIP_VERSION_CHECK=1 PIP_NO_COMPILE=1
python3 -m venv "$prefix"
# Everything that is downloaded has a hash, and is a wheel: an sdist would download its build tools without hashes.
"$prefix/bin/pip" install --quiet --no-cache-dir --require-hashes --only-binary :all: \
    --requirement "$source/image/build-requirements.txt" --requirement "$source/image/requirements.txt"
"$prefix/bin/pip" install --quiet --no-cache-dir --no-index --no-build-isolation "$source"
"$prefix/bin/pip" uninstall --quiet --yes setuptools pip # of no use in an image
# Bytecode is made now, because the tree is read-only later.
"$prefix/bin/python" -m compileall -q "$prefix/lib"
