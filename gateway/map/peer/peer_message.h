/* The messages on the peer port: a header and a list of entries, sealed with the secret of the service.  DESIGN.md has the format.
 * The thread of the pool that has their buffers. */
#ifndef DFS_GATEWAY_MAP_PEER_PEER_MESSAGE_H
#define DFS_GATEWAY_MAP_PEER_PEER_MESSAGE_H

#include "gateway/map/partitions/partitions.h"
#include "gateway/map/peer/peer_buffer.h"
#include "gateway/map/peer/peer_cipher.h"
#include "net/text/text_buffer.h"

#define PEER_ROUTE        "/partitions"
#define PEER_TASK_ROUTE   "/tasks"
#define PEER_HEADER_BYTES 56u
#define PEER_ENTRY_BYTES  24u /* without the payload */
#define PEER_ENTRIES_MAX  64u
#define PEER_BODY_MAX     (MAP_RESPONSE_MAX + PEER_ENTRIES_MAX * PEER_ENTRY_BYTES)

enum peer_entry_kind {
    /* In a request. */
    PEER_CALL = 1,     /* ticket, payload */
    PEER_OPEN_SESSION, /* ticket.counter: the holder's challenge.  With a payload it is a trial (map.h) */
    PEER_HEARTBEAT,    /* payload: the sender, as a member, and its report.  The result lists all members */
    PEER_OFFER,        /* ticket.session: the receiver's id; ticket.counter: how many partitions the sender holds.
                          Payload: nothing, or the partition's home */
    /* In a response. */
    PEER_RESULT,     /* rc, payload */
    PEER_NOT_HOLDER, /* nothing was run */
    PEER_CHALLENGE,  /* ticket.counter: the value with which to repeat PEER_OPEN_SESSION */
    PEER_NO_ROOM,    /* the call has run, but its result did not fit in this response */
    /* In a request. */
    /* Any gateway responds, with the same payload.  ticket.counter of the result: enum ping_hint. */
    PEER_PING,
    PEER_MARK, /* payload: a struct mark_request */
    PEER_TASK, /* payload; only with a key.  ticket.counter, also in its result: a window of replay_filter.h */
    /* Any gateway responds with a list of gateways.  If ticket.session is not 0, the first is the holder, with that id, and
     * ticket.counter is its epoch. */
    PEER_LOCATE,
    PEER_ROTATE, /* payload: a struct rotation_request */
    /* Payload: the site of the sender, from which the other entries of the request come.  If no gateway is in that site, the result
     * for a key lists those that have one. */
    PEER_SITE,
    /* Payload: a struct admission_request; not with a key.  ticket.counter is as for PEER_TASK.  The result has the permit,
     * and in ticket.session the step of the holder's secrets. */
    PEER_ADMIT,
};

struct peer_entry {
    enum peer_entry_kind kind;
    int rc;
    uint32_t position; /* of the request's entry; a response lists its entries in any order */
    struct map_ticket ticket;
    struct bytes payload;
    struct bytes data; /* only for encoding: the rest of the payload */
};

struct peer_header {
    uint32_t partition;
    uint64_t sender; /* its holder id; 0 for a tool */
    uint64_t key;    /* the id of the key with which a tool's request is sealed, or 0 */
    uint8_t nonce[PEER_NONCE_BYTES];
    bool uses_aes;   /* a long body has AES-GCM.  A request may set it only after an offer, and its response sets it too */
    bool offers_aes; /* only in a response */
};

/* The secret of a key, which reveals nothing about that of the service or of another key. */
void peer_key_derive(const uint8_t secret[PEER_SECRET_BYTES], uint32_t partition, uint64_t id, uint8_t out[PEER_SECRET_BYTES]);

/* A message that is being written.  Zeroed, it is empty. */
struct peer_message {
    struct text_buffer text; /* room for the header, and the entries without `lent` */
    struct bytes sealed;     /* what is to be sent; valid until the release */

    /* private */
    struct bytes lent;
    size_t lent_at; /* in `text` */
    struct peer_buffer *buffer;
};

/* Appends a copy of an entry.  peer_message_seal() reports a failure. */
void peer_message_add(struct peer_message *m, const struct peer_entry *entry);
/* The same, but the entry's bytes must stay until the message is sealed.  That saves a copy for one large entry of a message. */
void peer_message_lend(struct peer_message *m, const struct peer_entry *entry);
/* Its size so far, before it is sealed. */
size_t peer_message_bytes(const struct peer_message *m);
/* Encrypts a message that has an entry, once, and sets m->sealed and header->nonce.  `request` is the header of the request to
 * which this message responds, or NULL.  DFS_ENOMEM. */
int peer_message_seal(struct peer_message *m, struct buffer_pool *pool, const uint8_t secret[PEER_SECRET_BYTES],
                      struct peer_header *header, const struct peer_header *request);
/* The same in two steps.  The first sets m->sealed to memory that the second fills, which any thread may do. */
int peer_message_reserve(struct peer_message *m, struct buffer_pool *pool);
int peer_message_encrypt(struct peer_message *m, const uint8_t secret[PEER_SECRET_BYTES], struct peer_header *header,
                         const struct peer_header *request);
/* Leaves it empty. */
void peer_message_release(struct peer_message *m);

/* Collects a message as it arrives.  It allocates nothing before the header has proved to be authentic.  Zero it, and set the first
 * three fields as for peer_message_seal(). */
struct peer_reader {
    struct buffer_pool *pool;
    const uint8_t *secret;
    const struct peer_header *request;
    bool accepts_keys;           /* if the header names a key, `secret` then points to the secret of that */
    const uint8_t *other_secret; /* is tried after `secret`, unless it is NULL */

    struct peer_header header;
    size_t head_bytes;             /* of the header, so far */
    size_t body_bytes;             /* with the tag; 0 until the header is known */
    const uint8_t *matched_secret; /* the one of those two that has opened the header */
    struct peer_buffer *body;      /* has the payloads */

    /* private */
    uint8_t key_secret[PEER_SECRET_BYTES];
    uint8_t head[PEER_HEADER_BYTES];
    size_t received_bytes; /* of the body */
};

/* DFS_EDENIED: not authentic.  DFS_EVERSION, DFS_EPROTO, DFS_ENOMEM.  After an error only the release is allowed. */
int peer_reader_feed(struct peer_reader *r, struct bytes in);
/* Returns how many of the next bytes may be received at *p, from where peer_reader_feed() takes them without a copy. */
size_t peer_reader_room(const struct peer_reader *r, void **p);
/* Decrypts and decodes the complete message, once.  The payloads are valid until the release.  DFS_EDENIED, DFS_EPROTO,
 * DFS_ENOMEM. */
int peer_reader_finish(struct peer_reader *r, struct peer_entry entries[PEER_ENTRIES_MAX], uint32_t *count);
/* Instead of those three, for a message that the caller has received into the first so many bytes of r->body.  It does not use the
 * pool, so any thread may call it.  The errors are theirs. */
int peer_reader_open(struct peer_reader *r, size_t bytes, struct peer_entry entries[PEER_ENTRIES_MAX], uint32_t *count);
/* Instead of peer_reader_finish(): the header and the body of the complete message, still sealed.  They are valid until the
 * release.  DFS_EPROTO. */
int peer_reader_sealed(const struct peer_reader *r, struct bytes out[2]);
void peer_reader_release(struct peer_reader *r);

/* A running gateway, as heartbeats describe it. */
struct member {
    uint64_t id;
    uint8_t held[PARTITIONS_MAX / 8]; /* a bit for each partition */
    char address[ADDR_TEXT_MAX];
};

/* Appends the member; out->failed reports failure. */
void member_encode(const struct member *m, struct text_buffer *out);
/* Decodes the member at the front of *in, and moves past it.  Returns false if there is no valid one. */
bool member_decode(struct bytes *in, struct member *out);

#endif
