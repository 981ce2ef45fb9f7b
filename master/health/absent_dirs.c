/* Finds the absent directories in the servers' health reports. */
#include "master/health/absent_dirs.h"

#include "master/health/node_health.h"
#include "master/master.h"
#include "master/repair/accept.h"

/* Returns the next one from *index on, or NULL.  A directory that another server has opened was only moved. */
static const struct dir_history_unlisted *next_unlisted(struct master_server *m, const struct data_node *n, uint32_t *index)
{
    while (node_health_is_current(n) && *index < DIR_HISTORY_IDS_MAX) {
        const struct dir_history_unlisted *dir = &n->health->dirs.unlisted[(*index)++];

        if (dir->id[0] != '\0' && topology_uuid_owner(&m->topology, NULL, bytes_str(dir->id)) == NULL)
            return dir;
    }
    return NULL;
}

/* A note has another kind, because backups take a missing directory for a sign that volumes are hidden. */
bool report_unlisted_dirs(const struct cluster_check *e, const char *url, enum severity severity)
{
    const struct data_node *n = topology_node_at(&e->master->topology, bytes_str(url));
    uint32_t index = 0;
    const struct dir_history_unlisted *dir = n != NULL ? next_unlisted(e->master, n, &index) : NULL;

    if (dir == NULL)
        return false;
    struct finding f = finding_of(severity == SEVERITY_FINE ? FINDING_OTHER : FINDING_DIRECTORY_MISSING, severity, url);

    finding_say(f.what, "%s has restarted without a data directory that still has volumes: its -dir lacks '%s'.", url, dir->path);
    while ((dir = next_unlisted(e->master, n, &index)) != NULL)
        finding_say(f.what, "The same is true of '%s'.", dir->path);
    finding_say(f.advice, "Add it to -dir again, and reload. If you have removed it on purpose, rename it or unmount its disk, and "
                          "restart the server.");
    findings_add(e->out, &f);
    return true;
}

bool server_has_absent_dir(struct master_server *m, const struct data_node *n)
{
    uint32_t index = 0;

    for (uint32_t i = 0; node_health_is_current(n) && i < n->health->count; i++)
        if (n->health->list[i].kind == FINDING_DIRECTORY_MISSING)
            return true;
    return next_unlisted(m, n, &index) != NULL;
}

bool may_advise_giving_up(const struct cluster_check *e, struct finding *f)
{
    TOPOLOGY_FOREACH_NODE (n, &e->master->topology) {
        if (accept_server_is_starting(e->master, n)) {
            finding_say(f->advice, "First wait until %s has reported its directories and volumes.", n->url);
            return false;
        }
        if (server_has_absent_dir(e->master, n)) {
            finding_say(f->advice, "First follow the advice about the data directory that %s lacks, because the data may be there.",
                        n->url);
            return false;
        }
    }
    return true;
}
