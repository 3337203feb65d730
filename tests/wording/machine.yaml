address-taken: is the address of machine {0}
external-ca: the CA at {0} signs in this cluster
not-its-own: is not this machine's
other-folder: is the folder of {0}; name another one with --dir
