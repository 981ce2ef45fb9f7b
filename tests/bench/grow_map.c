/* Index memory while needles are written: `grow_map COUNT` puts so many keys into a needle map, with the epoch of a server that
 * frees outgrown tables a little later, and prints the bytes that a needle took at the worst moment of the second half of the way. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/idx.h"
#include "volume/engine/base/epoch.h"
#include "volume/engine/map/needle_map.h"

#define OFFSET_WIDTH 5u
#define PUTS_PER_RECLAIM 1024u /* 64 rounds of a writer with 16 records each */
#define STEPS 200u

/* Of this process, in bytes. */
static uint64_t resident(const char *what)
{
    FILE *f = fopen("/proc/self/status", "r");
    size_t n = strlen(what);
    unsigned long kb = 0;
    char line[256];

    while (f != NULL && fgets(line, sizeof line, f) != NULL)
        if (strncmp(line, what, n) == 0)
            kb = strtoul(line + n, NULL, 10);
    if (f != NULL)
        fclose(f);
    return (uint64_t)kb * 1024;
}

/* From now on the peak is counted anew. */
static void forget_peak(void)
{
    FILE *f = fopen("/proc/self/clear_refs", "w");

    if (f == NULL || fputs("5", f) < 0 || fclose(f) != 0) {
        perror("grow_map: /proc/self/clear_refs");
        exit(1);
    }
}

int main(int argc, char **argv)
{
    uint64_t count = argc == 2 ? strtoull(argv[1], NULL, 10) : 0, step = count / STEPS, base;
    struct needle_map *map;
    struct epoch *epoch;
    double worst = 0;

    if (step == 0) {
        fprintf(stderr, "usage: grow_map COUNT\n");
        return 2;
    }
    if (epoch_new(&epoch) != 0 || needle_map_memory_new(epoch, OFFSET_WIDTH, 0, &map) != 0)
        abort();
    base = resident("VmRSS:");
    for (uint64_t i = 1; i <= count; i++) {
        if (needle_map_put(map, i * 7, needle_offset_of(i * 64), 40, NULL, NULL) != 0)
            abort();
        if (i % PUTS_PER_RECLAIM == 0)
            (void)epoch_reclaim(epoch);
        if (i < count / 2 || i % step != 0)
            continue;
        double bytes = (double)(resident("VmHWM:") - base) / (double)i;
        if (i >= count / 2 + step && bytes > worst)
            worst = bytes;
        forget_peak();
    }
    printf("%.3f\n", worst);
    needle_map_free(map);
    epoch_free(epoch);
    return 0;
}
