/* Writes and parses a master's reading of the time (cluster_clock.h) as text. */
#include <inttypes.h>
#include <stdio.h>

#include "needle/bytes.h"
#include "net/clock/cluster_clock.h"
#include "net/text/ascii.h"

/* The last two numbers appear only during a doubt. */
void clock_reading_format(struct clock_reading r, char out[CLOCK_READING_TEXT_MAX])
{
    int n = snprintf(out, CLOCK_READING_TEXT_MAX, "%" PRIu64 " %" PRIu64 " %d", r.time_ns, r.expiry_ns, r.is_agreed);

    if (r.behind_ns != 0 || r.ahead_ns != 0)
        (void)snprintf(out + n, CLOCK_READING_TEXT_MAX - (size_t)n, " %" PRIu64 " %" PRIu64, r.behind_ns, r.ahead_ns);
}

static bool take_number(struct bytes *text, uint64_t *out)
{
    struct bytes word;

    return bytes_split(text, ' ', &word) && bytes_u64(word, out);
}

bool clock_reading_parse(struct bytes text, struct clock_reading *out)
{
    struct clock_reading r = {0};
    uint64_t agreed;

    if (!take_number(&text, &r.time_ns) || !take_number(&text, &r.expiry_ns) || !take_number(&text, &agreed))
        return false;
    if (text.n != 0 && (!take_number(&text, &r.behind_ns) || !take_number(&text, &r.ahead_ns)))
        return false;
    r.is_agreed = agreed == 1;
    *out = r;
    return true;
}
