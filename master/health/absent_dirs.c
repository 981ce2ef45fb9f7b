/* Words the finding about unlisted directories, and the step that precedes any advice to give up data. */
#include "master/health/absent_dirs.h"

#include "master/sets/node_health.h"

/* A note has another kind, because backups take a missing directory for a sign that volumes are hidden. */
bool report_unlisted_dirs(const struct cluster_check *check, const char *url, enum severity severity)
{
    const struct data_node *n = topology_node_at(check->monitor->topology, bytes_str(url));
    uint32_t index = 0;
    const struct dir_history_unlisted *dir = n != NULL ? node_health_next_unlisted(check->monitor->topology, n, &index) : NULL;

    if (dir == NULL)
        return false;
    struct finding f = finding_of(severity == SEVERITY_FINE ? FINDING_OTHER : FINDING_DIRECTORY_MISSING, severity, url);

    finding_say(f.what, "%s has restarted without a data directory that still has volumes: its -dir lacks '%s'.", url, dir->path);
    while ((dir = node_health_next_unlisted(check->monitor->topology, n, &index)) != NULL)
        finding_say(f.what, "The same is true of '%s'.", dir->path);
    finding_say(f.advice, "Add it to the end of -dir, and reload. If you have removed it on purpose, rename it or unmount its "
                          "disk, and restart the server. If it has a master's `state` and `raft`, first stop the server and "
                          "move them and `dfs.key` to the first data directory.");
    findings_add(check->out, &f);
    return true;
}

bool may_advise_giving_up(const struct cluster_check *check, struct finding *f)
{
    TOPOLOGY_FOREACH_NODE (n, check->monitor->topology) {
        if (node_health_is_starting(check->monitor->loop, n)) {
            finding_say(f->advice, "First wait until %s has reported its directories and volumes.", n->url);
            return false;
        }
        if (node_health_has_absent_dir(check->monitor->topology, n)) {
            finding_say(f->advice, "First follow the advice about the data directory that %s lacks, because the data may be there.",
                        n->url);
            return false;
        }
    }
    return true;
}
