/* The Raft port, from both ends.  Bytes of a stranger never pass the handshake; between two masters with one key a frame arrives as
 * it was sent, and not at all when a bit of the connection is changed or the frame is repeated. */
#include "master/raft/seal.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/rand.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct end {
    struct seal seal;
    struct codec in;
    size_t at;
    unsigned frames;
    int rc;
};

static void receive(struct end *e, struct end *other, struct bytes expected)
{
    while ((e->rc == 0 || e->rc == DFS_ESHORT) && e->at < e->in.n) {
        struct bytes frame;
        size_t used;

        e->rc = seal_receive(&e->seal, e->in.out + e->at, e->in.n - e->at, &used, &frame, &other->in);
        if (e->rc != 0)
            return;
        CHECK(used > 0 && used <= e->in.n - e->at && (frame.n == 0 || bytes_eq(frame, expected)));
        e->at += used;
        e->frames += frame.n != 0;
    }
}

static void from_a_stranger(struct bytes input, bool dialled)
{
    struct end master = {0}, stranger = {0};

    seal_init(&master.seal, "key", dialled, &stranger.in);
    codec_append(&master.in, input);
    receive(&master, &stranger, BYTES_NONE);
    CHECK(master.seal.state != SEAL_SENDS && master.seal.state != SEAL_RECEIVES);
    CHECK(stranger.in.n <= 2 * SEAL_HELLO_BYTES);
    codec_release(&master.in);
    codec_release(&stranger.in);
}

enum mishap { NONE, OTHER_KEY, FLIP_IN_GREETING, FLIP_IN_FRAME, REPEAT, MISHAPS };

static void between_masters(struct bytes frame, enum mishap mishap, uint32_t bit)
{
    struct end dialler = {0}, accepter = {0};
    struct codec sent = {0};

    seal_init(&dialler.seal, mishap == OTHER_KEY ? "kez" : "key", true, &accepter.in);
    seal_init(&accepter.seal, "key", false, &dialler.in);
    receive(&dialler, &accepter, frame);
    if (mishap == FLIP_IN_GREETING)
        accepter.in.out[bit / 8 % SEAL_HELLO_BYTES] ^= (uint8_t)(1u << bit % 8);
    receive(&accepter, &dialler, frame);
    receive(&dialler, &accepter, frame);
    CHECK(mishap != OTHER_KEY || (dialler.rc == DFS_EDENIED && accepter.rc == DFS_EDENIED));
    if (dialler.seal.state == SEAL_SENDS) {
        seal_send(&dialler.seal, frame, &sent);
        if (mishap == FLIP_IN_FRAME)
            sent.out[bit / 8 % sent.n] ^= (uint8_t)(1u << bit % 8);
        for (int i = 0; i <= (mishap == REPEAT); i++)
            codec_append(&accepter.in, codec_written(&sent));
        receive(&accepter, &dialler, frame);
    }
    CHECK(accepter.frames == (mishap == NONE || mishap == REPEAT));
    codec_release(&sent);
    codec_release(&dialler.in);
    codec_release(&accepter.in);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    CHECK(rand_init() == 0);
    from_a_stranger(bytes_of(data, size), false);
    from_a_stranger(bytes_of(data, size), true);
    for (enum mishap mishap = NONE; size >= 4 && size <= SEAL_FIRST_FRAME_MAX && mishap < MISHAPS; mishap++)
        between_masters(bytes_of(data, size), mishap, be32_get(data + size - 4));
    return 0;
}
