/* Wherever a local read stops, a read by HTTP can continue with its position and its CRC. */
#include "tests/unit/net/unit.h"

#include "gateway/s3/data/local_get.h"
#include "needle/crc.h"

#define PIECE_BYTES (128u << 10)
#define DATA_BYTES  (4 * PIECE_BYTES)

static char data[DATA_BYTES];
static struct local_needle needle = {.data_bytes = DATA_BYTES};

static struct local_needle *open_needle(struct local_store *, const struct fid *, uint32_t, uint32_t, bool)
{
    return &needle;
}

static int read_piece(struct local_needle *, struct local_piece *p)
{
    p->data = bytes_of(data + p->offset, min_u64(p->wanted_bytes, PIECE_BYTES));
    p->crc = crc32c(0, data, p->offset + p->data.n);
    return 0;
}

static void close_needle(struct local_needle *, uint32_t)
{
}

static void the_crc_is_that_of_what_was_sent(void **)
{
    struct local_store store = {.open = open_needle, .read = read_piece, .close = close_needle};
    struct bytes piece;
    struct local_get l;

    memset(data, 'x', sizeof data);
    local_store_set(&store);
    for (uint32_t pieces = 0; pieces <= 2; pieces++) {
        assert_true(local_get_start(&l, &(struct fid){0}, DATA_BYTES, 0, DATA_BYTES));
        for (uint32_t k = 0; k < pieces; k++)
            assert_int_equal(local_get_next(&l, NULL, 0, &piece), 0);
        local_get_end(&l);
        assert_int_equal(l.at, pieces * PIECE_BYTES);
        assert_true(l.has_crc);
        assert_int_equal(l.crc, crc32c(0, data, l.at));
    }
    local_store_set(NULL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_crc_is_that_of_what_was_sent),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
