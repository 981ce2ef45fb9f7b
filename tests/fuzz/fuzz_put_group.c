/* The body of a group of puts, and that of its response.  What a decoder accepts lies within the input, and is decoded alike after
 * it has been encoded. */
#include <string.h>

#include "needle/check.h"
#include "volume/replica/group_format.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_same_put(const struct group_put *a, const struct group_put *b)
{
    CHECK(a->key == b->key && a->cookie == b->cookie && a->stamp_ns == b->stamp_ns && a->explicit_ts == b->explicit_ts);
    CHECK(a->meta.flags == b->meta.flags && a->meta.last_modified_s == b->meta.last_modified_s);
    CHECK(ttl_to_u32(a->meta.ttl) == ttl_to_u32(b->meta.ttl) && bytes_eq(a->data, b->data));
    CHECK(bytes_eq(a->meta.name, b->meta.name) && bytes_eq(a->meta.mime, b->meta.mime) && bytes_eq(a->meta.pairs, b->meta.pairs));
}

static void try_request(struct bytes body)
{
    static char copy[GROUP_BYTES_MAX];
    struct group_put puts[GROUP_PUTS_MAX], again[GROUP_PUTS_MAX];
    struct bytes table;
    uint32_t count = group_decode(body, puts, &table);
    size_t bytes = 1;

    if (count == 0)
        return;
    CHECK(count <= GROUP_PUTS_MAX && body.n <= sizeof copy && table.p == body.p);
    for (uint32_t i = 0; i < count; i++) {
        CHECK(puts[i].stamp_ns != 0 && puts[i].data.n <= GROUP_PUT_BYTES_MAX);
        bytes += group_entry_bytes(&puts[i].meta) + puts[i].data.n;
    }
    CHECK(bytes == body.n && group_table_encode(puts, count, copy) == table.n);
    memcpy(copy + table.n, body.p + table.n, body.n - table.n);
    CHECK(group_decode(bytes_of(copy, body.n), again, &table) == count);
    for (uint32_t i = 0; i < count; i++)
        check_same_put(&puts[i], &again[i]);
}

static void try_response(struct bytes body, uint32_t count)
{
    struct group_result results[GROUP_PUTS_MAX], again;
    char copy[GROUP_RESULT_MAX];

    if (!group_results_decode(body, results, count))
        return;
    for (const struct group_result *r = results; r < results + count; r++) {
        CHECK(r->status == 201 || r->status >= 400);
        CHECK(group_results_decode(bytes_of(copy, (size_t)(group_result_encode(r, copy) - copy)), &again, 1));
        CHECK(again.status == r->status && again.last_ns == r->last_ns && again.bytes == r->bytes && again.crc == r->crc);
        CHECK(again.replaced == r->replaced && bytes_eq(again.reason, r->reason) && bytes_eq(again.text, r->text));
    }
}

/* As a response, the input begins with the number of puts that were sent. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    try_request(bytes_of(data, size));
    if (size > 0 && data[0] <= GROUP_PUTS_MAX)
        try_response(bytes_of(data + 1, size - 1), data[0]);
    return 0;
}
