/* Puts parsed option values back into words, with their units.  It reads the fields that the daemons use, not the text. */
#include "cli/config_meaning.h"

#include <stdio.h>
#include <string.h>

#include "needle/check.h"
#include "needle/replica_placement.h"

static void print_size(struct text_buffer *out, uint64_t bytes)
{
    static const char *const units[] = {"bytes", "KiB", "MiB", "GiB", "TiB"};
    double value = (double)bytes;
    size_t unit = 0;

    for (; value >= 1024 && unit + 1 < ARRAY_LEN(units); unit++)
        value /= 1024;
    text_printf(out, "%.4g %s", value, units[unit]);
}

static void print_duration(struct text_buffer *out, double ms)
{
    static const struct {
        const char *name;
        double ms;
    } units[] = {{"day", 86400e3}, {"hour", 3600e3}, {"minute", 60e3}, {"second", 1e3}, {"millisecond", 1}};
    size_t i = 0;

    while (ms < units[i].ms && i + 1 < ARRAY_LEN(units))
        i++;
    text_printf(out, "%.4g %s%s", ms / units[i].ms, units[i].name, ms == units[i].ms ? "" : "s");
}

static void print_replication(struct text_buffer *out, const char *text)
{
    struct replica_placement rp;
    char digits[4];

    if (master_replication_is_auto(text)) {
        text_printf(out, "in a new cluster, 3 replicas of each file from the third host on; otherwise 1");
        return;
    }
    if (replica_placement_parse(bytes_str(text), &rp) != 0)
        return;
    replica_placement_format(rp, digits);
    if (strcmp(text, digits) != 0)
        text_printf(out, "%s: ", digits);
    if (replica_placement_copies(rp) == 1) {
        text_printf(out, "1 replica of each file, so no redundancy");
        return;
    }
    text_printf(out, "%u replicas of each file, each on its own server: %u in one rack", replica_placement_copies(rp),
                1u + rp.same_rack);
    if (rp.other_racks > 0)
        text_printf(out, ", %u in other racks", rp.other_racks);
    if (rp.other_data_centers > 0)
        text_printf(out, ", %u in other data centers", rp.other_data_centers);
}

static void print_min_free(struct text_buffer *out, const struct volume_options *v, uint32_t dir)
{
    if (v->min_free[dir].is_auto)
        text_printf(out, "1 %% of a large disk and more of a small one");
    else if (v->min_free[dir].bytes != 0)
        print_size(out, v->min_free[dir].bytes);
    else
        text_printf(out, "%g %% of the disk", v->min_free[dir].percent);
    text_printf(out, " kept free");
}

static void print_max(struct text_buffer *out, const struct volume_options *v, uint32_t dir)
{
    if (v->max_volumes[dir] == 0)
        text_printf(out, "as many volumes as fit");
    else
        text_printf(out, "at most %u volume%s", v->max_volumes[dir], v->max_volumes[dir] == 1 ? "" : "s");
}

static void print_each_dir(struct text_buffer *out, const struct volume_options *v,
                           void (*print)(struct text_buffer *out, const struct volume_options *v, uint32_t dir))
{
    for (uint32_t i = 0; i < v->dir_count; i++) {
        text_printf(out, "%s", i > 0 ? "; " : "");
        print(out, v, i);
        text_printf(out, " in '%s'", v->dirs[i]);
    }
}

/* Prints nothing for a self-explanatory value.  The meaning of 0 differs by option, and the help explains it. */
static void print_meaning(struct text_buffer *out, const struct config *c, const struct option *o)
{
    const void *field = (const char *)c + o->offset;

    if (field == &c->master.default_replication) {
        print_replication(out, c->master.default_replication);
    } else if (field == &c->master.garbage_threshold) {
        text_printf(out, "%g %% of a volume", 100 * c->master.garbage_threshold);
    } else if (field == &c->common.min_free) {
        print_each_dir(out, &c->volume, print_min_free);
    } else if (field == &c->common.max) {
        print_each_dir(out, &c->volume, print_max);
    } else if (o->type == OPTION_DURATION && *(const uint32_t *)field != 0) {
        print_duration(out, *(const uint32_t *)field);
    } else if ((o->type == OPTION_BYTES || (o->type == OPTION_U64 && o->scale > 1)) && *(const uint64_t *)field != 0) {
        print_size(out, *(const uint64_t *)field);
        text_printf(out, "%s", o->unit != NULL && strstr(o->unit, "/s") != NULL ? " per second" : "");
    }
}

void config_meaning_show(const struct config *c)
{
    const char *heading = "\nUnderstood as:\n";

    for (const struct option *o = option_table; o < option_table + option_count; o++) {
        char name[OPTION_NAME_MAX + 1];
        struct text_buffer meaning = {0};

        if (option_is_shown(o, c->cmd) && c->given[o - option_table].value != NULL)
            print_meaning(&meaning, c, o);
        if (meaning.len > 0) {
            option_spelling(o, c->cmd, name, sizeof name);
            printf("%s  %s = %s means %.*s\n", heading, name, option_value(c, o), (int)meaning.len, meaning.data);
            heading = "";
        }
        text_release(&meaning);
    }
}
