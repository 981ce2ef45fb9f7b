/* Reloads certificates, keys and CA files when they change on disk, without a signal. */
#ifndef DFS_NET_TLS_RENEWAL_H
#define DFS_NET_TLS_RENEWAL_H

/* Starts a thread that runs until the process ends; does nothing without TLS.  Once, after tls_setup().  0 or DFS_ENOTHREAD. */
int tls_renewal_start(void);

#endif
