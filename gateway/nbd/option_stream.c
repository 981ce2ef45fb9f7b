/* Sends the output of a negotiation, and collects the client's options. */
#include "gateway/nbd/option_stream.h"

#include <errno.h>

bool nbd_output_send(struct nbd_output *o, struct sock *sock)
{
    if (o->text.failed) {
        errno = ENOMEM;
        return false;
    }
    if (o->text.len == 0)
        return true;
    ssize_t sent = sock_send(sock, o->text.data + o->sent_bytes, o->text.len - o->sent_bytes);
    if (sent == -1)
        return errno == EAGAIN;
    o->sent_bytes += (size_t)sent;
    if (o->sent_bytes == o->text.len) {
        text_release(&o->text);
        o->sent_bytes = 0;
    }
    return true;
}

static uint32_t expected_bytes(const struct option_stream *s)
{
    if (s->position == STREAM_AT_DATA)
        return s->option.length;
    return s->position == STREAM_AT_FLAGS ? NBD_CLIENT_FLAGS_BYTES : NBD_OPTION_HEADER_BYTES;
}

static enum option_event take_input(struct option_stream *s)
{
    if (s->position == STREAM_AT_FLAGS) {
        s->position = STREAM_AT_HEADER;
        return nbd_client_flags_parse(s->input, &s->no_zeroes) ? OPTION_AWAITED : OPTION_BAD_FLAGS;
    }
    if (s->position == STREAM_AT_HEADER && !nbd_option_header_parse(s->input, &s->option))
        return OPTION_BAD_HEADER;
    if (s->position == STREAM_AT_HEADER && s->option.length != 0) {
        s->position = STREAM_AT_DATA;
        return OPTION_AWAITED;
    }
    s->position = STREAM_AT_HEADER;
    s->error = nbd_option_data_parse(&s->option, s->input);
    return OPTION_ARRIVED;
}

/* Data that does not fit is received in pieces that overwrite one another; the parser does not read it. */
enum option_event option_stream_receive(struct option_stream *s, struct sock *sock)
{
    uint32_t at = s->received_bytes % NBD_OPTION_DATA_MAX;
    ssize_t got = sock_recv(sock, s->input + at, min_u64(expected_bytes(s) - s->received_bytes, NBD_OPTION_DATA_MAX - at));

    if (got == 0 || (got == -1 && errno != EAGAIN))
        return OPTION_STREAM_ENDED;
    if (got == -1 || (s->received_bytes += (uint32_t)got) < expected_bytes(s))
        return OPTION_AWAITED;
    s->received_bytes = 0;
    return take_input(s);
}
