/* Reports shard files that are damaged, have corrupt blocks, or belong to another cluster. */
#include "volume/health/shard_findings.h"

#include <stdlib.h>

#include "net/health/findings.h"
#include "volume/engine/store_shards.h"
#include "volume/health/directories.h"
#include "volume/health/sources.h"

struct tally {
    uint32_t count;
    const struct shard_file_info *example;
};

static void say_example(const struct health_sources *s, const struct shard_file_info *shard, char *text)
{
    char name[SHARD_NAME_MAX];
    struct location_info dir;

    store_location_info(s->store, shard->place.dir_index, &dir);
    (void)shard_name_format(shard->place.set_id, shard->place.index, name);
    if (shard->fault != NULL)
        finding_say(text, "'%s/" SHARD_DIRECTORY "/%s' %s.", dir.dir_as_given, name, shard->fault);
    else
        finding_say(text, "'%s/" SHARD_DIRECTORY "/%s' of volume %u has %s.", dir.dir_as_given, name, shard->volume_id,
                    phrase_count(shard->bad_blocks, "corrupt block", "corrupt blocks").text);
}

static void report_corrupt(const struct health_sources *s, struct tally t, struct findings *out)
{
    struct finding f = finding_of(FINDING_CORRUPT, SEVERITY_AT_RISK, s->node->self_url);

    finding_say(f.what, "%s corrupt on %s.", phrase_count(t.count, "shard is", "shards are").text, s->node->self_url);
    say_example(s, t.example, f.what);
    finding_say(f.doing, "Reads avoid the corrupt parts, and the server keeps trying to repair them from the other shards.");
    finding_say(f.advice, "If a server with another shard is down, start it. \"Shards\" in this server's /status lists the files.");
    findings_add(out, &f);
}

static void report_foreign(const struct health_sources *s, struct tally t, struct findings *out)
{
    struct finding f = finding_of(FINDING_OTHER, SEVERITY_AT_RISK, s->node->self_url);

    finding_say(f.what, "%s cannot be used on %s.", phrase_count(t.count, "shard file", "shard files").text, s->node->self_url);
    say_example(s, t.example, f.what);
    finding_say(f.advice, "Move the files that are \"foreign\" in this server's /status out of " SHARD_DIRECTORY ".");
    findings_add(out, &f);
}

void shards_check(const struct health_sources *s, struct dir_health *dirs, struct findings *out)
{
    struct tally corrupt = {0}, foreign = {0};
    struct shard_file_info *all;
    uint32_t count;

    if (store_shards_list(s->store, SHARD_ANY_DIR, &all, &count) != 0)
        return;
    for (uint32_t i = 0; i < count; i++) {
        struct tally *t = all[i].state == SHARD_FILE_FOREIGN ? &foreign : &corrupt;

        if ((all[i].state != SHARD_FILE_WHOLE || all[i].bad_blocks > 0) && t->count++ == 0)
            t->example = &all[i];
        dirs[all[i].place.dir_index].stored_bytes += all[i].file_bytes;
    }
    if (corrupt.count > 0)
        report_corrupt(s, corrupt, out);
    if (foreign.count > 0)
        report_foreign(s, foreign, out);
    free(all);
}
