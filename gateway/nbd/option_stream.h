/* The socket's side of a fixed newstyle negotiation, for the gateway and for a relay's socket.
 *
 * It receives exactly one option, and its owner reads on only when the reply has been sent.  So its memory is bounded, and no byte
 * from before STARTTLS or from the transmission phase is ever in its buffer.  The socket's thread. */
#ifndef DFS_GATEWAY_NBD_OPTION_STREAM_H
#define DFS_GATEWAY_NBD_OPTION_STREAM_H

#include "gateway/nbd/protocol.h"
#include "net/sys/sock.h"

/* What is still to be sent.  Zeroed, it is empty; the owner releases the text. */
struct nbd_output {
    struct text_buffer text;
    size_t sent_bytes;
};

/* Sends what the socket takes; the text is empty once all is sent.  False, with errno: the connection is broken. */
bool nbd_output_send(struct nbd_output *o, struct sock *sock);

/* Zeroed, it expects the client's flags. */
struct option_stream {
    bool no_zeroes;           /* from those flags */
    struct nbd_option option; /* valid from OPTION_ARRIVED until the next call */
    uint32_t error;           /* likewise: 0, or the NBD_REP_ERR_* code for an option that is unknown or malformed */

    /* private */
    enum { STREAM_AT_FLAGS, STREAM_AT_HEADER, STREAM_AT_DATA } position;
    uint32_t received_bytes;
    char input[NBD_OPTION_DATA_MAX];
};

/* After the last three, the connection must be closed. */
enum option_event { OPTION_AWAITED, OPTION_ARRIVED, OPTION_STREAM_ENDED, OPTION_BAD_FLAGS, OPTION_BAD_HEADER };

/* Receives once. */
enum option_event option_stream_receive(struct option_stream *s, struct sock *sock);

#endif
