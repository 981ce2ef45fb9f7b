/* Finds substitutes for option values that only SeaweedFS accepts. */
#include "conf/option_lenient.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "conf/duration.h"
#include "needle/check.h"

#define LONGEST_DURATION "1176h" /* 49 days */

bool option_is_lenient(const struct option *o)
{
    static const char *const names[] = {
        "compactionMBps", "concurrentDownloadLimitMB", "concurrentUploadLimitMB", "electionTimeout", "fileSizeLimitMB",
        "garbageThreshold", "growth.copy1", "growth.copy2", "growth.copy3", "growth.copy4", "idleTimeout", "index",
        "inflightDownloadDataTimeout", "inflightUploadDataTimeout", "master", "minFreeSpace", "readMode", "stopTimeout",
        "vacuumIntervalSeconds", "backgroundMBps", "preStopSeconds",
    };

    for (size_t i = 0; i < ARRAY_LEN(names); i++)
        if (strcmp(o->name, names[i]) == 0)
            return (o->scope & (IN(MASTER) | IN(VOLUME))) != 0;
    return false;
}

const char *option_nearest_value(const struct option *o, const char *value, char *buf, size_t cap)
{
    char *end;
    double v;

    if (o->type == OPTION_DURATION && duration_parse_ms(value, &v))
        return v > 0 ? LONGEST_DURATION : o->dflt;
    v = strtod(value, &end);
    if (o->max == 0 || end == value || *end != '\0' || isnan(v))
        return NULL;
    if (v <= 0 && strcmp(o->name, "idleTimeout") == 0) /* it means never */
        v = o->max;
    snprintf(buf, cap, "%.15g", v < o->max ? v : o->max);
    return v < o->min ? o->dflt : buf;
}

bool option_suits_seaweedfs_s3(const char *name, const char *value)
{
    char *end;

    if (strcmp(name, "s3.domainName") == 0)
        return true;
    (void)strtol(value, &end, 0); /* as in Go, 0x10 is a number */
    return end != value && *end == '\0' && (strcmp(name, "s3.port") == 0 || strcmp(name, "s3.idleTimeout") == 0);
}
