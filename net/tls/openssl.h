/* Setup and helpers for OpenSSL 3.  The library is initialized when the first certificate or key is needed, so a process without
 * TLS does not read openssl.cnf and loads no provider. */
#ifndef DFS_NET_TLS_OPENSSL_H
#define DFS_NET_TLS_OPENSSL_H

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

/* Initializes the library, once.  Returns NULL, or the error as a static text.  Any thread. */
const char *openssl_init(void);
/* Reads the private key from a PEM file without a passphrase, leaving no copy that a core dump would contain.  NULL on failure. */
EVP_PKEY *openssl_read_key(int fd);
/* Why the last call of this thread failed, as a static text.  Empties the thread's queue of errors. */
const char *openssl_reason(void);

#endif
