/* Finds substitutes for option values that only SeaweedFS accepts. */
#include "conf/option_lenient.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "conf/duration.h"
#include "needle/check.h"
#include "net/addr.h"
#include "net/whitelist.h"

#define LONGEST_DURATION "1176h" /* 49 days */

bool option_is_lenient(const struct option *o)
{
    static const char *const names[] = {
        "compactionMBps", "concurrentDownloadLimitMB", "concurrentUploadLimitMB", "fileSizeLimitMB", "garbageThreshold",
        "growth.copy1", "growth.copy2", "growth.copy3", "growth.copy4", "idleTimeout", "index", "master", "minFreeSpace",
        "readMode", "stopTimeout", "vacuumIntervalSeconds", "whiteList",
    };

    for (size_t i = 0; i < ARRAY_LEN(names); i++)
        if (strcmp(o->name, names[i]) == 0)
            return (o->scope & (IN_MASTER | IN_VOLUME)) != 0;
    return false;
}

struct valid_entries {
    char *text;
    size_t n, cap;
};

static int keep_if_valid(struct bytes entry, void *arg)
{
    struct valid_entries *list = arg;
    struct whitelist one;

    whitelist_init(&one);
    if (whitelist_add(&one, entry, NULL) == 0 && one.n > 0 && list->n < list->cap)
        list->n += (size_t)snprintf(list->text + list->n, list->cap - list->n, "%s%.*s", list->n > 0 ? "," : "", (int)entry.n,
                                    entry.p);
    whitelist_release(&one);
    return 0;
}

/* In SeaweedFS an entry that is no address, such as a host name, matches no client.  Nor does 0.0.0.0. */
static const char *valid_white_list(const char *value, char *buf, size_t cap)
{
    struct valid_entries list = {buf, 0, cap};

    buf[0] = '\0';
    addr_list_each(bytes_str(value), keep_if_valid, &list);
    return list.n >= cap ? NULL : list.n > 0 ? buf : "0.0.0.0";
}

const char *option_nearest_value(const struct option *o, const char *value, char *buf, size_t cap)
{
    char *end;
    double v;

    if (strcmp(o->name, "whiteList") == 0)
        return valid_white_list(value, buf, cap);
    if (o->type == OPTION_DURATION && duration_parse_ms(value, &v))
        return v > 0 ? LONGEST_DURATION : o->dflt;
    v = strtod(value, &end);
    if (o->max == 0 || end == value || *end != '\0' || isnan(v))
        return NULL;
    snprintf(buf, cap, "%.15g", v < o->max ? v : o->max);
    return v < o->min ? o->dflt : buf;
}
