"""The workloads of this cluster, with the local and global services that they belong to."""
