/* Opens the vault, proposes changes, and does the leader's periodic work. */
#include "master/machines/machines.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

#include "master/machines/machine_bugs.h"
#include "master/machines/removed_directories.h"
#include "master/raft/members.h"
#include "master/topology/topology.h"
#include "needle/array.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/address_forms.h"
#include "net/sys/log.h"
#include "net/sys/loop.h"
#include "net/sys/rand.h"
#include "net/tls/cluster_ca.h"

/* A process that is silent for so long counts as stopped. */
#define ABSENT_MS         10000u
/* A step lasts longer than a command waits before its first report, and lets calls under the previous key end. */
#define STEP_MS           (REPORT_PERIOD_MS + 1000u)
#define ADOPTION_MS       (REPORT_UNLISTED_PERIOD_MS + 5000u)
/* The time in which a new leader may still get the key of the vault from another master. */
#define LOCKED_OUT_MS     5000u
/* Founders may join the Raft cluster for so long before their addresses are dropped. */
#define ABSENT_MASTER_MS  60000u
/* Other machines may be some generations ahead of the file from which a list is made. */
#define GENERATION_MARGIN 1000u
#define PROCESSES_MAX     FSM_MACHINES_MAX
#define NAMED_MAX         5u

/* No core dump has these. */
struct machines_secrets {
    struct dfs_key own;
    struct vault opened, next;
    struct grant grant;
};

int machines_init(struct machines *m)
{
    m->secrets = sodium_init() >= 0 ? sodium_malloc(sizeof *m->secrets) : NULL;
    if (m->secrets == NULL)
        return DFS_ENOMEM;
    m->next = &m->secrets->next;
    return 0;
}

void machines_release(struct machines *m)
{
    sodium_free(m->secrets);
    free(m->processes);
    codec_release(&m->records);
    codec_release(&m->sealed);
}

/* ---- the committed state ---- */

const struct fsm_machines *machines_list(const struct machines *m)
{
    return &raft_cluster_fsm(m->raft)->machines;
}

static struct bytes sealed_vault(const struct machines *m)
{
    return bytes_of(machines_list(m)->vault, machines_list(m)->vault_bytes);
}

/* A master without a file has the key of a vault that has adopted the configured one. */
static const struct dfs_key *load_own(struct machines *m)
{
    struct dfs_key *own = &m->secrets->own;

    dfs_key_current(own);
    if (own->shared.keys.count == 0 && keyring_count() != 0)
        keyring_get(&own->shared.keys);
    return own;
}

const struct vault *machines_vault(struct machines *m)
{
    const struct dfs_key *own = load_own(m);
    struct bytes sealed = sealed_vault(m);
    uint8_t digest[sizeof m->opened_digest];

    if (sealed.n == 0)
        return NULL;
    crypto_generichash(digest, sizeof digest, (const uint8_t *)sealed.p, sealed.n, own->shared.keys.keys[0], KEYRING_KEY_BYTES);
    if (memcmp(digest, m->opened_digest, sizeof digest) != 0)
        m->is_open = vault_open(sealed, own, &m->secrets->opened) == 0;
    memcpy(m->opened_digest, digest, sizeof digest);
    return m->is_open ? &m->secrets->opened : NULL;
}

/* A token may end before the machine that has used it starts its master. */
bool machines_expect_masters(struct machines *m)
{
    const struct fsm_machines *list = machines_list(m);
    const struct vault *v = raft_view(m->raft)->member_count == 1 ? machines_vault(m) : NULL;
    uint32_t masters = 0;

    for (uint32_t i = 0; v != NULL && i < v->token_count; i++)
        if (v->tokens[i].role <= MACHINE_MASTER)
            return true;
    for (uint32_t i = 0; v != NULL && i < list->count; i++)
        masters += list->all[i].role == MACHINE_MASTER && list->all[i].removed_s == 0;
    return masters > 1;
}

bool vault_is_rotating(const struct vault *v)
{
    return v->shared.phase != KEY_SINGLE || v->needs_rotation;
}

/* After a restart, a master applies the end of its log only once there is a leader.  That may need a master which lacks the key, so
 * the masters also serve each other from their files. */
int machines_grant(struct machines *m, const uint8_t public_key[MACHINE_KEY_BYTES], uint64_t generation,
                   const uint8_t challenge[GRANT_CHALLENGE_BYTES], struct codec *out)
{
    const struct vault *v = machines_vault(m);
    const struct dfs_key *own = &m->secrets->own;
    const struct fsm_machine *record = fsm_machines_find(machines_list(m), public_key);
    struct grant *g = &m->secrets->grant;
    bool is_file_newer = own->shared.generation > (v != NULL ? v->shared.generation : 0);

    if (own->shared.generation == 0 || own->removed_s != 0)
        return DFS_ENOTFOUND;
    if (is_file_newer && shared_secrets_master(&own->shared, public_key) != NULL)
        grant_init(g, &own->shared, MACHINE_MASTER, 0);
    else if (v != NULL && record != NULL && (!is_file_newer || v->shared.generation > generation))
        grant_init(g, &v->shared, record->role, record->removed_s);
    else if (INJECTED(MACHINE_BUG_TRUSTS_LATECOMERS))
        grant_init(g, &own->shared, MACHINE_MASTER, 0);
    else
        return own->shared.generation == generation ? DFS_EAGAIN : DFS_ENOTFOUND;
    if (g->shared.generation <= generation)
        return DFS_EAGAIN;
    if (INJECTED(MACHINE_BUG_FORGETS_ABSENT) && generation > GENERATION_MARGIN && g->shared.generation > generation + 2)
        return DFS_ENOTFOUND;
    grant_box(g, challenge, own, public_key, out);
    return out->rc;
}

/* ---- changes ---- */

static int refuse(char why[RAFT_TEXT_MAX], int rc, const char *text)
{
    snprintf(why, RAFT_TEXT_MAX, "%s", text);
    return rc;
}

static void reset_change(struct machines *m, bool replaces_all)
{
    memset(m->next, 0, sizeof *m->next);
    codec_release(&m->records);
    codec_release(&m->sealed);
    m->replaces_all = replaces_all;
}

/* Whether the list has to be made from this master's file, because the log is new, lost, restored, or under a lost key. */
static bool needs_new_list(const struct machines *m, const struct vault *v)
{
    const struct shared_secrets *own = &m->secrets->own.shared;

    return own->generation != 0 && own->keys.count != 0 && (v == NULL || v->shared.generation < own->generation);
}

int machines_begin(struct machines *m, char why[RAFT_TEXT_MAX])
{
    const struct vault *v = machines_vault(m);

    if (m->is_changing || needs_new_list(m, v) || !master_leads(m->self))
        return refuse(why, DFS_EBUSY, "the list of machines is being changed: try again");
    if (v == NULL)
        return refuse(why, DFS_ENOTFOUND,
                      keyring_count() != 0 ? "the key of this cluster is configured; `dfs key rotate -adopt` replaces it with a "
                                             "generated one, for which there are tokens and rotations"
                                           : "this cluster has no key");
    reset_change(m, false);
    *m->next = *v;
    return 0;
}

int machines_begin_adoption(struct machines *m, char why[RAFT_TEXT_MAX])
{
    int rc = machines_begin(m, why);

    if (rc != DFS_ENOTFOUND || keyring_count() == 0)
        return rc;
    if (!keyring_enforced() || keyring_count() != 1)
        return refuse(why, DFS_EDENIED, "the configured key is optional or is being rotated: finish that first");
    reset_change(m, true);
    m->next->shared.phase = KEY_ADOPTED;
    keyring_get(&m->next->shared.keys);
    keyring_id(0, m->next->shared.adopted);
    return 0;
}

static void drop_master(struct shared_secrets *s, const struct known_master *master)
{
    ARRAY_REMOVE(s->masters, s->master_count, (size_t)(master - s->masters));
    memset(&s->masters[s->master_count], 0, sizeof *master);
}

void machines_put(struct machines *m, const struct fsm_machine *record)
{
    struct fsm_machine copy = *record;
    const struct known_master *master;

    fsm_machine_code(&m->records, &copy);
    while (record->removed_s != 0 && (master = shared_secrets_master(&m->next->shared, record->public_key)) != NULL)
        drop_master(&m->next->shared, master);
}

void machines_remove(struct machines *m, const struct fsm_machine *record)
{
    struct fsm_machine removed = *record;

    log_warning("removing the machine %s (%08" PRIx32 ") from the cluster", record->name, machine_id(record->public_key));
    removed.removed_s = loop_wall_s(m->loop);
    machines_put(m, &removed);
}

void machines_start_rotation(struct machines *m)
{
    struct shared_secrets *s = &m->next->shared;

    if (s->other_bytes == 0)
        s->other_bytes = cluster_ca_create(s->other);
    m->next->token_count = 0;
    m->next->needs_rotation = s->phase != KEY_SINGLE;
    if (m->next->needs_rotation)
        return;
    if (INJECTED(MACHINE_BUG_SKIPS_STAGING)) {
        rand_bytes(s->keys.keys[0], KEYRING_KEY_BYTES);
        return;
    }
    s->phase = KEY_STAGED;
    s->keys.count = 2;
    rand_bytes(s->keys.keys[1], KEYRING_KEY_BYTES);
}

/* An earlier entry that seemed to have failed may have taken the revision. */
static void on_committed(void *arg, int rc, const char *why)
{
    struct machines *m = arg;
    bool is_overtaken = rc == 0 && !bytes_eq(sealed_vault(m), codec_written(&m->sealed));

    m->is_changing = false;
    if (m->done != NULL)
        m->done(m->done_arg, is_overtaken ? DFS_ESTALE : rc, is_overtaken ? "the list of machines has changed: try again" : why);
}

static bool are_equal(const struct shared_secrets *a, const struct shared_secrets *b)
{
    return a->phase == b->phase && a->is_optional == b->is_optional && a->master_count == b->master_count &&
           a->other_bytes == b->other_bytes && sodium_memcmp(&a->keys, &b->keys, sizeof a->keys) == 0 &&
           memcmp(a->masters, b->masters, a->master_count * sizeof a->masters[0]) == 0 &&
           sodium_memcmp(a->other, b->other, a->other_bytes) == 0;
}

/* A machine learns of its removal only from a later generation, so a rotation that has to wait raises it too. */
int machines_commit(struct machines *m, raft_done_fn *done, void *arg)
{
    struct shared_secrets *s = &m->next->shared;

    if (m->replaces_all)
        s->generation += GENERATION_MARGIN;
    else if (!are_equal(s, &m->secrets->opened.shared) || (m->next->needs_rotation && m->records.n != 0))
        s->generation++;
    vault_seal(m->next, &m->sealed);
    const struct machines_change change = {machines_list(m)->revision + 1, m->replaces_all, codec_written(&m->sealed),
                                           codec_written(&m->records)};

    if (m->sealed.rc != 0 || m->records.rc != 0)
        return DFS_ENOMEM;
    int rc = raft_cluster_propose(m->raft, &(struct entry){.op = ENTRY_MACHINES, .machines_change = change}, on_committed, m);

    m->is_changing = rc == 0;
    m->done = done;
    m->done_arg = arg;
    return rc;
}

/* ---- processes ---- */

int machines_take_report(struct machines *m, const struct machine_process *report)
{
    uint32_t at = lower_bound_u32(m->processes, sizeof *report, m->process_count, report->id);

    if (at == m->process_count || m->processes[at].id != report->id) {
        if (m->process_count == PROCESSES_MAX || !ARRAY_RESERVE(m->processes, m->process_cap, m->process_count + 1))
            return DFS_ENOMEM;
        ARRAY_INSERT(m->processes, m->process_count, at, *report);
    }
    m->processes[at] = *report;
    m->processes[at].reported_ms = loop_now_ms(m->loop);
    return 0;
}

static void forget_silent_processes(struct machines *m)
{
    uint32_t kept = 0;

    for (const struct machine_process *p = m->processes; p < m->processes + m->process_count; p++)
        if (loop_now_ms(m->loop) < p->reported_ms + ABSENT_MS)
            m->processes[kept++] = *p;
    m->process_count = kept;
}

static bool has_led_for(const struct machines *m, uint64_t ms)
{
    return m->leader_epoch != 0 && m->leader_epoch == m->self->leader_epoch && loop_now_ms(m->loop) >= m->leads_since_ms + ms;
}

bool machines_knows_processes(const struct machines *m)
{
    return has_led_for(m, ABSENT_MS);
}

const struct machine_process *machines_process_of(const struct machines *m, const uint8_t public_key[MACHINE_KEY_BYTES])
{
    for (const struct machine_process *p = m->processes; p < m->processes + m->process_count; p++)
        if (p->has_key_pair && memcmp(p->public_key, public_key, MACHINE_KEY_BYTES) == 0)
            return p;
    return NULL;
}

const struct fsm_machine *machines_record_of(const struct machines *m, const struct machine_process *p)
{
    return p->has_key_pair ? fsm_machines_find(machines_list(m), p->public_key) : NULL;
}

/* After a restart with another key pair, two processes claim one address until the earlier one is forgotten. */
static const struct machine_process *process_at(const struct machines *m, const char *address)
{
    const struct machine_process *latest = NULL;

    for (const struct machine_process *p = m->processes; p < m->processes + m->process_count; p++)
        if ((strcmp(p->name, address) == 0 || strcmp(p->master, address) == 0) &&
            (latest == NULL || p->reported_ms > latest->reported_ms))
            latest = p;
    return latest;
}

static bool must_report(const struct data_node *n)
{
    return n != NULL && n->up && n->has_key;
}

/* A volume server does not report if the disk with its file hangs.  Such servers are first only counted, because the search for
 * them is quadratic. */
static bool are_servers_silent(const struct machines *m)
{
    int64_t silent = 0;

    for (const struct data_node *n = m->topology->nodes; n != NULL; n = n->next)
        silent += must_report(n);
    for (const struct machine_process *p = m->processes; p < m->processes + m->process_count; p++)
        silent -= must_report(topology_find_node(m->topology, bytes_str(p->name)));
    return silent > 0;
}

uint32_t machines_count_lagging(struct machines *m, const struct reporter *reporter)
{
    const struct shared_secrets *shared = &machines_vault(m)->shared;
    bool adopts = shared->phase == KEY_ADOPTED;
    uint32_t count = 0;

    for (const struct machine_process *p = m->processes; p < m->processes + m->process_count; p++) {
        const struct fsm_machine *record = machines_record_of(m, p);

        if (p->generation >= shared->generation || (record != NULL ? record->removed_s != 0 : !adopts))
            continue;
        if (count++ < NAMED_MAX && reporter != NULL)
            reportf(reporter, "%s has not taken this step%s%s.", p->name, p->trouble[0] != '\0' ? ": " : " yet", p->trouble);
    }
    for (const struct data_node *n = are_servers_silent(m) ? m->topology->nodes : NULL; n != NULL; n = n->next)
        if (must_report(n) && process_at(m, n->url) == NULL && !server_is_removed(m, n->url) && count++ < NAMED_MAX &&
            reporter != NULL)
            reportf(reporter, "%s runs, but has not reported its key: it has just started, or its disk hangs.", n->url);
    return count;
}

uint64_t machines_generation_age_ms(const struct machines *m)
{
    return m->generation == m->secrets->opened.shared.generation ? loop_now_ms(m->loop) - m->generation_since_ms : 0;
}

/* ---- addresses ---- */

bool is_same_host(const char *a, const char *b)
{
    char host[ADDR_HOST_MAX + 1], other[ADDR_HOST_MAX + 1];
    uint16_t port;

    return address_split(bytes_str(a), host, &port) && address_split(bytes_str(b), other, &port) && strcmp(host, other) == 0;
}

/* A host's name is not enough, because an NBD gateway with a record of its own has that too. */
bool machine_is_named(const struct fsm_machine *record, const char *address)
{
    struct sockaddr_storage numeric;
    socklen_t length;

    return record->role <= MACHINE_STORAGE && is_same_host(record->name, address) &&
           (strcmp(record->name, address) == 0 || addr_numeric(record->name, 0, &numeric, &length) == 0);
}

static bool supersedes(const struct fsm_machine *a, const struct fsm_machine *b)
{
    return b == NULL || ((a->removed_s == 0) != (b->removed_s == 0) ? a->removed_s == 0 : a->joined_s > b->joined_s);
}

const struct fsm_machine *machine_at(const struct machines *m, const char *address)
{
    const struct fsm_machines *list = machines_list(m);
    const struct shared_secrets *s = &m->secrets->opened.shared;
    const struct machine_process *p = process_at(m, address);
    const struct fsm_machine *reported = p != NULL ? machines_record_of(m, p) : NULL, *found = NULL, *removed = NULL,
                             *offline = NULL;
    uint32_t listed = 0, offline_count = 0;

    if (reported != NULL && reported->removed_s == 0)
        return reported;
    for (uint32_t i = 0; m->is_open && i < s->master_count; i++)
        if (strcmp(master_name(s->masters[i].address).text, address) == 0)
            return fsm_machines_find(list, s->masters[i].public_key);
    for (const struct fsm_machine *record = list->all; record < list->all + list->count; record++) {
        if (record->role > MACHINE_STORAGE || !is_same_host(record->name, address))
            continue;
        if (machine_is_named(record, address) && supersedes(record, found))
            found = record;
        listed += record->removed_s == 0;
        if (record->removed_s != 0) {
            removed = record;
        } else if (machines_process_of(m, record->public_key) == NULL) {
            offline = record;
            offline_count++;
        }
    }
    return found != NULL ? found : listed == 0 ? removed : offline_count == 1 ? offline : NULL;
}

bool server_is_removed(const struct machines *m, const char *server)
{
    const struct fsm *state = raft_cluster_fsm(m->raft);
    const struct fsm_machine *record = machine_at(m, server);

    return (record != NULL && record->removed_s != 0) ||
           (has_directory_at(state, server, true) && !has_directory_at(state, server, false));
}

/* ---- the leader's work ---- */

/* Returns whether it has changed the masters. */
static bool put_master(struct shared_secrets *s, const char *address, const uint8_t *public_key)
{
    struct known_master master = {0};
    uint32_t at = 0;

    snprintf(master.address, sizeof master.address, "%s", address);
    memcpy(master.public_key, public_key, sizeof master.public_key);
    while (at < s->master_count && strcmp(master_name(s->masters[at].address).text, master_name(address).text) != 0)
        at++;
    if (at == MACHINE_MASTERS_MAX || (at < s->master_count && memcmp(&s->masters[at], &master, sizeof master) == 0))
        return false;
    s->master_count += at == s->master_count;
    s->masters[at] = master;
    return true;
}

static void make_list(struct machines *m, const struct vault *outdated)
{
    const struct dfs_key *own = &m->secrets->own;
    struct shared_secrets *s = &m->next->shared;
    char id[KEYRING_ID_TEXT];

    if (outdated == NULL && sealed_vault(m).n != 0 && !has_led_for(m, LOCKED_OUT_MS))
        return;
    reset_change(m, true);
    *s = own->shared;
    put_master(s, m->self->grpc_address, own->public_key);
    for (const struct known_master *master = s->masters; master < s->masters + s->master_count; master++) {
        struct fsm_machine record = {.role = MACHINE_MASTER};

        memcpy(record.public_key, master->public_key, sizeof record.public_key);
        snprintf(record.name, sizeof record.name, "%s", master_name(master->address).text);
        machines_put(m, &record);
    }
    if (machines_commit(m, NULL, NULL) == 0 && sealed_vault(m).n != 0)
        log_warning(
            "the Raft log lacks the cluster key %s: the list of machines begins again, and a machine without that key needs "
            "a token",
            keyring_id(0, id));
}

/* Whoever has the key could also create a token.  But the key that a rotation replaces may have been stolen, so the reports that
 * were made with it must not count afterwards either. */
static bool list_new_machines(struct machines *m)
{
    if (vault_is_rotating(m->next) && m->next->shared.phase != KEY_ADOPTED) {
        for (struct machine_process *p = m->processes; p < m->processes + m->process_count; p++)
            p->has_key_pair = machines_record_of(m, p) != NULL;
        return false;
    }
    for (const struct machine_process *p = m->processes; p < m->processes + m->process_count; p++) {
        struct fsm_machine record = {.role = MACHINE_STORAGE, .joined_s = loop_wall_s(m->loop)};

        if (!p->has_key_pair || machines_record_of(m, p) != NULL || machines_list(m)->count == FSM_MACHINES_MAX)
            continue;
        memcpy(record.public_key, p->public_key, sizeof record.public_key);
        memcpy(record.name, p->name, sizeof record.name);
        machines_put(m, &record);
    }
    return m->records.n != 0;
}

/* Whether that master was listed later under another address. */
static bool has_moved(const struct shared_secrets *s, uint32_t at)
{
    for (uint32_t i = at + 1; i < s->master_count; i++)
        if (memcmp(s->masters[i].public_key, s->masters[at].public_key, MACHINE_KEY_BYTES) == 0)
            return true;
    return false;
}

static bool follow_members(struct machines *m)
{
    const struct raft_view *v = raft_view(m->raft);
    struct shared_secrets *s = &m->next->shared;
    bool has_changed = false;

    for (uint32_t i = s->master_count; i-- > 0;) {
        if (member_named(v, s->masters[i].address) != NULL || !(has_led_for(m, ABSENT_MASTER_MS) || has_moved(s, i)))
            continue;
        drop_master(s, &s->masters[i]);
        has_changed = true;
    }
    for (const struct raft_member *member = v->members; member < v->members + v->member_count; member++) {
        const struct machine_process *p = process_at(m, master_name(member->address).text);
        const struct fsm_machine *listed = p != NULL ? machines_record_of(m, p) : NULL;

        if (listed == NULL || listed->removed_s != 0 || !put_master(s, member->address, p->public_key))
            continue;
        struct fsm_machine record = *listed;

        record.role = MACHINE_MASTER;
        machines_put(m, &record);
        has_changed = true;
    }
    return has_changed;
}

/* Every master gets an envelope in the same entry, so no change of leader can leave two keys. */
static void introduce_key(struct machines *m)
{
    const struct raft_view *view = raft_view(m->raft);
    struct shared_secrets *s = &m->next->shared;
    char id[KEYRING_ID_TEXT];

    reset_change(m, true);
    for (const struct raft_member *member = view->members; member < view->members + view->member_count; member++) {
        const struct machine_process *p = process_at(m, master_name(member->address).text);
        struct fsm_machine record = {.role = MACHINE_MASTER, .joined_s = loop_wall_s(m->loop)};

        if (p == NULL || !p->has_key_pair)
            return;
        put_master(s, member->address, p->public_key);
        memcpy(record.public_key, p->public_key, sizeof record.public_key);
        memcpy(record.name, p->name, sizeof record.name);
        machines_put(m, &record);
    }
    s->is_optional = true;
    s->keys.count = 1;
    rand_bytes(s->keys.keys[0], KEYRING_KEY_BYTES);
    if (machines_commit(m, NULL, NULL) == 0)
        log_info("generated the cluster key %s, which is optional until `dfs key enforce`", keyring_id_of(s->keys.keys[0], id));
}

bool machines_lack_key(const struct machines *m)
{
    return m->self->options.introduces_key && keyring_count() == 0 && machines_list(m)->revision == 0;
}

static bool drop_expired_tokens(struct machines *m)
{
    struct vault *v = m->next;
    uint32_t before = v->token_count;

    for (uint32_t i = before; i-- > 0;)
        if (v->tokens[i].expires_s <= loop_wall_s(m->loop))
            ARRAY_REMOVE(v->tokens, v->token_count, i);
    return v->token_count != before;
}

static bool take_step(struct machines *m)
{
    struct shared_secrets *s = &m->next->shared;
    struct keyring before = s->keys;
    char id[KEYRING_ID_TEXT];
    bool is_due = vault_is_rotating(m->next) && machines_knows_processes(m) &&
                  machines_generation_age_ms(m) >= (s->phase == KEY_ADOPTED ? ADOPTION_MS : STEP_MS) &&
                  machines_count_lagging(m, NULL) == 0;

    if (is_due && s->phase == KEY_STAGED) {
        s->phase = KEY_SWITCHED;
        memcpy(s->keys.keys[0], before.keys[1], KEYRING_KEY_BYTES);
        memcpy(s->keys.keys[1], before.keys[0], KEYRING_KEY_BYTES);
    } else if (is_due && s->phase == KEY_SWITCHED) {
        log_info("all running daemons use the cluster key %s: dropping the previous one", keyring_id_of(before.keys[0], id));
        s->phase = KEY_SINGLE;
        s->keys.count = 1;
        if (INJECTED(MACHINE_BUG_DROPS_NEW_KEY))
            memcpy(s->keys.keys[0], before.keys[1], KEYRING_KEY_BYTES);
        sodium_memzero(s->keys.keys[1], KEYRING_KEY_BYTES);
    } else if (is_due) {
        s->phase = KEY_SINGLE;
        machines_start_rotation(m);
    }
    sodium_memzero(&before, sizeof before);
    return is_due;
}

void machines_sweep(struct machines *m)
{
    char why[RAFT_TEXT_MAX];

    if (m->leader_epoch != m->self->leader_epoch) {
        m->leader_epoch = m->self->leader_epoch;
        m->leads_since_ms = loop_now_ms(m->loop);
    }
    forget_silent_processes(m);
    if (!master_leads(m->self) || m->is_changing)
        return;
    const struct vault *v = machines_vault(m);

    if (v != NULL && v->shared.generation != m->generation) {
        m->generation = v->shared.generation;
        m->generation_since_ms = loop_now_ms(m->loop);
    }
    if (needs_new_list(m, v))
        make_list(m, v);
    else if (machines_lack_key(m) && machines_knows_processes(m))
        introduce_key(m);
    else if (machines_begin(m, why) == 0 && (list_new_machines(m) || follow_members(m) || drop_expired_tokens(m) || take_step(m)))
        machines_commit(m, NULL, NULL); /* the next sweep repeats what has failed */
}
