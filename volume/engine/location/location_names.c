/* Names of files in a data folder. */
#include "volume/engine/location/location_names.h"

#include <inttypes.h>
#include <stdio.h>

#include "needle/check.h"
#include "needle/err.h"
#include "needle/fid.h"

int volume_base_parse(struct bytes base, struct bytes *collection, uint32_t *id)
{
    size_t split = base.n;
    struct bytes digits = base, name = BYTES_NONE;
    uint32_t parsed;
    char again[16];
    int n;

    while (split > 0 && base.p[split - 1] != '_')
        split--;
    if (split > 0) {
        name = bytes_of(base.p, split - 1);
        digits = bytes_of(base.p + split, base.n - split);
        if (name.n == 0)
            return DFS_EINVAL; /* "_7": a collection without a name is written without the "_" */
    }
    if (memchr(base.p, '/', base.n) != NULL || volume_id_parse(digits, &parsed) != 0)
        return DFS_EINVAL;
    n = snprintf(again, sizeof again, "%" PRIu32, parsed);
    if (!bytes_eq(bytes_of(again, (size_t)n), digits))
        return DFS_EINVAL;
    *collection = name;
    *id = parsed;
    return 0;
}

/* Whether a word of the suffix says that the file is a volume's: ".cut-128" and ".dat.incomplete", too. */
static bool is_volume_suffix(struct bytes suffix)
{
    static const char *const words[] = {"dat", "idx", "vif", "ckp", "cut", "unflushed", "ldb", "cpd", "cpx", "cpc", "cpl", "cpldb",
                                        "sdx", "rdb", "bdb", "tier", "note", "ecx", "ecj", "ecsum", "move", "cpo", "cpm"};
    size_t n = 1;

    while (n < suffix.n && suffix.p[n] != '.' && suffix.p[n] != '-')
        n++;
    if (n == 5 && memcmp(suffix.p, ".ec", 3) == 0 && suffix.p[3] >= '0' && suffix.p[3] <= '9' && suffix.p[4] >= '0' &&
        suffix.p[4] <= '9')
        return true;
    for (size_t i = 0; i < ARRAY_LEN(words); i++)
        if (bytes_eq(bytes_of(suffix.p + 1, n - 1), bytes_str(words[i])))
            return true;
    return false;
}

uint32_t volume_name_id(struct bytes name, struct bytes *suffix)
{
    size_t from = name.n, to;
    uint32_t id;

    while (from > 0 && name.p[from - 1] != '_')
        from--;
    to = from;
    while (to < name.n && name.p[to] >= '0' && name.p[to] <= '9')
        to++;
    if (to == name.n || name.p[to] != '.' || volume_id_parse(bytes_of(name.p + from, to - from), &id) != 0)
        return 0;
    *suffix = bytes_of(name.p + to, name.n - to);
    return is_volume_suffix(*suffix) ? id : 0;
}

bool name_strip_suffix(struct bytes name, const char *suffix, struct bytes *base)
{
    size_t n = strlen(suffix);

    if (name.n <= n || memcmp(name.p + name.n - n, suffix, n) != 0)
        return false;
    *base = bytes_of(name.p, name.n - n);
    return true;
}
