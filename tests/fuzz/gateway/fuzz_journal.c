/* A journal's needles: records, roots, pin tables and dead lists.  The input is tried as a whole needle, and as the payload of each
 * kind under a valid header.  What decodes must encode to the same bytes. */
#include <stdlib.h>

#include "gateway/journal/root.h"
#include "needle/check.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_same(struct bytes needle, struct bytes again)
{
    CHECK(again.n == needle.n);
    CHECK(memcmp(again.p + JOURNAL_HEADER_BYTES, needle.p + JOURNAL_HEADER_BYTES, needle.n - JOURNAL_HEADER_BYTES) == 0);
    free((void *)(uintptr_t)again.p);
}

static void decode(struct bytes needle)
{
    static const struct journal_root owner = {.id = 1};
    struct journal_header header;
    struct journal_root root;
    struct journal_pins pins;
    struct dead_runs runs;
    struct bytes payload, again;

    if (journal_header_decode(needle, &header, &payload) == 0)
        CHECK(payload.n == header.payload_bytes && payload.p + payload.n == needle.p + needle.n);
    if (journal_root_decode(needle, &root) == 0) {
        CHECK(journal_root_encode(&root, &again) == 0);
        check_same(needle, again);
        journal_root_release(&root);
    }
    if (journal_pins_decode(&owner, needle, &pins) == 0) {
        CHECK(journal_pins_encode(&owner, &pins, &again) == 0);
        check_same(needle, again);
        free(pins.v);
    }
    if (dead_list_decode(&owner, needle, &runs) == 0) {
        CHECK(dead_list_encode(&owner, runs.v, runs.count, &again) == 0);
        check_same(needle, again);
        free(runs.v);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const enum journal_needle_kind kinds[] = {JOURNAL_RECORD, JOURNAL_ROOT, JOURNAL_PIN_TABLE, JOURNAL_DEAD_LIST};
    struct bytes input = bytes_of(data, size);
    char *needle = malloc(JOURNAL_HEADER_BYTES + size);

    CHECK(needle != NULL);
    decode(input);
    if (size > 0)
        memcpy(needle + JOURNAL_HEADER_BYTES, data, size);
    for (size_t i = 0; i < ARRAY_LEN(kinds); i++) {
        journal_header_encode(&(struct journal_header){kinds[i], .journal_id = 1}, &input, 1, needle);
        decode(bytes_of(needle, JOURNAL_HEADER_BYTES + size));
    }
    free(needle);
    return 0;
}
