/* The encrypted side of a session.  OpenSSL receives and sends through a plain struct sock, and so through net/sys. */
#ifndef DFS_NET_TLS_WIRE_H
#define DFS_NET_TLS_WIRE_H

#include "net/sys/sock.h"
#include "net/tls/openssl.h"

#define TLS_GATHER_BYTES ((size_t)8 * SSL3_RT_MAX_PLAIN_LENGTH)

struct tls_wire {
    struct sock sock;
    /* The receives that the next OpenSSL call may make.  At 0 it is told to retry, so empty records cannot hold the thread.  It
     * becomes 0 when the socket is empty. */
    size_t receives_left;
    bool more;  /* another record follows at once */
    bool ended; /* the peer has shut down sending */
    /* Hidden from OpenSSL, which allows no reads after an error: a response may have arrived before the peer closed. */
    int send_errno;
    int outage_errno; /* the connection has ended because the peer could not be reached; 0: it has not */
    /* Private.  Records that are not in the socket: on the stack while they are gathered, afterwards on the heap. */
    char *records;
    size_t records_sent, records_bytes;
    bool gathering;
};

/* w outlives ssl.  offer_kernel: OpenSSL may hand the keys for sending to the kernel.  False: no memory. */
bool tls_wire_attach(struct tls_wire *w, SSL *ssl, bool offer_kernel);
/* After the handshake: whether the kernel has the keys, and encrypts whatever is sent on the socket. */
bool tls_wire_kernel_sends(SSL *ssl);

/* SSL_write_ex() of up to TLS_GATHER_BYTES, with one send for all its records.  The wire buffers what the socket does not
 * accept; its buffer must be empty before the call. */
int tls_wire_write_gathered(struct tls_wire *w, SSL *ssl, const char *p, size_t n);
/* Sends the buffered records.  False: the socket is full. */
bool tls_wire_flush(struct tls_wire *w);
/* As sock_close(). */
void tls_wire_close(struct tls_wire *w, bool reset);

#endif
