/* A master starts on a log file whose checksums are right, whatever it says, and gets frames of a master that has the key.  It may
 * stop with an error; if not, what it writes can be read again.
 *
 * Input: the file, then frames, each with four bytes of length before it. */
#include "master/raft/consensus.h"
#include "master/raft/peer_status.h"
#include "needle/check.h"
#include "needle/crc.h"
#include "net/sys/rand.h"
#include "tests/support/raftlog_bytes.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void on_send(void *arg, uint64_t to, struct bytes message)
{
    CHECK(arg == NULL && to != 0 && message.n != 0);
}

static void on_applied(void *, struct bytes, bool)
{
}

static void fix_checksums(struct codec *file)
{
    for (size_t at = RAFTLOG_MARK_AT + RAFTLOG_MARK_BYTES; at + 8 <= file->n;) {
        size_t n = be32_get(file->out + at);

        if (n <= file->n - at - 8)
            be32_put(file->out + at + 4, crc32c(0, file->out + at + 8, n));
        at += 8 + n;
    }
}

static void write_all(struct consensus *c, struct codec *file)
{
    struct codec bytes = {0};
    struct raftlog again = {0};

    if (journal_take_bytes(c->raftlog, &bytes))
        codec_release(file);
    codec_append(file, codec_written(&bytes));
    codec_release(&bytes);
    CHECK(raftlog_parse(codec_written(file), &again) == 0 || c->raftlog->term >= RAFTLOG_NUMBER_END);
    raftlog_release(&again);
    raftlog_written(c->raftlog, true);
    consensus_written(c);
}

static void take_frames(struct consensus *c, struct codec *in, struct codec *file)
{
    for (uint32_t i = 0; c->rc == 0 && in->rc == 0 && i < 64; i++) {
        struct peer_status status;
        struct bytes frame;
        struct codec reader;

        codec_bytes(in, &frame);
        reader = codec_reader(frame);
        peer_status_code(&reader, &status);
        if (consensus_receive(c, c->member_list.members[i % c->member_list.count].id, frame))
            continue;
        write_all(c, file);
        consensus_set_time(c, c->now_ms + 1000 * frame.n);
        consensus_tick(c);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct codec in = codec_reader(bytes_of(data, size)), file = {0};
    struct raftlog j = {0};
    struct consensus c = {0};
    struct bytes given;

    CHECK(rand_init() == 0);
    rand_seed_for_tests(1);
    codec_bytes(&in, &given);
    codec_append(&file, given);
    fix_checksums(&file);
    if (raftlog_parse(codec_written(&file), &j) == 0 &&
        consensus_start(&c, &j, &(struct consensus_options){500, 4, on_send, on_applied, NULL}, 1) == 0)
        take_frames(&c, &in, &file);
    consensus_release(&c);
    raftlog_release(&j);
    codec_release(&file);
    return 0;
}
