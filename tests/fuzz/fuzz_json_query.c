/* Fuzzes JSON queries. The first three lines are the path, operand and value. The result stays within its limit, and a filter
 * only removes output. */
#include <stdlib.h>

#include "needle/check.h"
#include "volume/grpc/json_query.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static size_t result_bytes(const struct json_query *q, struct bytes text)
{
    char *out = NULL;
    size_t n = SIZE_MAX;

    if (json_query_run(q, text, &out, &n) == 0)
        CHECK(n <= q->bytes_max && (n == 0 || (out[0] == '{' && out[n - 1] == '}')));
    free(out);
    return n;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char lines[3][32] = {{0}}, *selections[] = {lines[0], lines[2]};
    struct json_query q = {.selections = selections, .selection_count = ARRAY_LEN(selections), .bytes_max = 1000};
    size_t at = 0;

    for (size_t i = 0; i < ARRAY_LEN(lines); i++)
        for (size_t n = 0; at < size && n + 1 < sizeof lines[i] && data[at++] != '\n'; n++)
            lines[i][n] = (char)data[at - 1];
    struct bytes text = at < size ? bytes_of(data + at, size - at) : BYTES_NONE;
    size_t all = result_bytes(&q, text);
    q.filter = (struct json_filter){lines[0], lines[1], lines[2]};
    CHECK(result_bytes(&q, text) <= all);
    return 0;
}
