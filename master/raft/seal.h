/* Authentication and encryption between two masters: a handshake in which both prove that they have the key, then frames
 * that are encrypted, authenticated and counted (ChaCha20-Poly1305).  Frames go one way, from the dialler to the accepter.
 *
 *   accepter   "dfsraft1", 24 random bytes, a byte of flags, 31 zeros
 *   dialler    "dfsraft1", 24 random bytes, its proof
 *   accepter   "dfsraft1", its random bytes, its proof; or flags and zeros, when the dialler's was wrong
 *   dialler    frames: 4 bytes of length, so many encrypted bytes, 16 bytes of tag
 *
 * Proofs and the frames' key are BLAKE2b, keyed, of a letter and both sides' random bytes.  The dialler proves first, so a client
 * that merely reaches the port gets nothing for an offline attack.
 *
 * The keys of a key file (net/keyring.h) replace the key text.  While there are two, the dialler makes one half of its proof
 * with each, and the accepter goes on with one that it has, too.  While the key file is optional, the dialler uses it only if the
 * flags say that the accepter has one, and the accepter takes the text as well.
 *
 * It does no I/O; a seal is used by one thread. */
#ifndef DFS_MASTER_RAFT_SEAL_H
#define DFS_MASTER_RAFT_SEAL_H

#include "master/raft/codec.h"

#define SEAL_KEY_BYTES 32u
#define SEAL_NONCE_BYTES 24u
#define SEAL_HELLO_BYTES     64u
/* Fits the largest snapshot that the limits of fsm.h allow. */
#define SEAL_FRAME_MAX (192u << 20)
/* The first frame identifies the sender; until then a link may buffer only this much. */
#define SEAL_FIRST_FRAME_MAX 16384u

enum seal_state {
    SEAL_DIALLED, /* -> PROVED -> SENDS */
    SEAL_PROVED,
    SEAL_SENDS,
    SEAL_ACCEPTED, /* -> RECEIVES */
    SEAL_RECEIVES,
};

struct seal {
    enum seal_state state;
    const char *key_text;        /* borrowed, so that a core dump has no copy of it */
    uint8_t key[SEAL_KEY_BYTES]; /* the connection's, after the handshake */
    uint8_t nonces[2][SEAL_NONCE_BYTES];
    uint32_t shared; /* number of the key that both have */
    uint32_t key_generation; /* keyring_generation() when that key was last found */
    uint64_t frames;
    bool by_key_file;    /* else by the text */
};

/* key_text must outlive the seal.  What is to be sent is appended to `out`, here and below. */
void seal_init(struct seal *s, const char *key_text, bool dialled, struct codec *out);
/* Consumes one handshake message or frame from in[0 .. n), and sets *used to its length.  A frame is decrypted in place, and
 * *frame points to it; *frame is empty after a handshake message.  DFS_ESHORT: more bytes are needed; DFS_EDENIED: the other end
 * has a different key; DFS_ECLOSED: the key file has become mandatory since the handshake; DFS_EPROTO. */
int seal_receive(struct seal *s, uint8_t *in, size_t n, size_t *used, struct bytes *frame, struct codec *out);
/* Whether the handshake was made with a cluster key that this process has dropped since. */
bool seal_has_lost_key(struct seal *s);
/* In SEAL_SENDS; 1 to SEAL_FRAME_MAX bytes. */
void seal_send(struct seal *s, struct bytes frame, struct codec *out);

#endif
