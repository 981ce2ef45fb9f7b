#include "net/tls/setup.h"

#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "net/addr.h"
#include "net/keyring.h"
#include "net/sys/clock.h"
#include "net/sys/disk.h"
#include "net/sys/log.h"
#include "net/sys/system_clock.h"
#include "net/text/reporter.h"
#include "net/tls/context.h"
#include "net/tls/reload_check.h"

#define DAY_S 86400

/* Not changed once threads run. */
static bool settled, any_on, on[TLS_USES], serves_https[ADDR_ROLES], kernel_has_it;

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* for current[], plan_notes and each context's users */
static struct tls_context *current[TLS_USES];
static struct security_notes plan_notes;
static struct metric_counter handshakes[TLS_OUTCOMES];

/* The files of the NBD gateway; unset without tls_serve_nbd(). */
static struct nbd_file {
    struct setting setting;
    char path[PATH_MAX];
} nbd_cert, nbd_key, nbd_ca;
static struct setting s3_cert, s3_key, s3_ca; /* unset without tls_serve_s3() */

bool tls_is_on(enum tls_use use)
{
    return on[use];
}

enum tls_use tls_use_towards(enum addr_role role)
{
    return serves_https[role] ? TLS_HTTP_CLIENT : TLS_NEVER;
}

bool tls_kernel_has_it(void)
{
    return kernel_has_it;
}

void tls_count_handshake(enum tls_outcome outcome)
{
    metric_add(&handshakes[outcome], 1);
}

struct tls_context *tls_context_get(enum tls_use use)
{
    pthread_mutex_lock(&lock);
    struct tls_context *c = current[use];
    c->users++;
    pthread_mutex_unlock(&lock);
    return c;
}

struct tls_context *tls_context_get_bare(bool server)
{
    static struct tls_context *bare[2];

    pthread_mutex_lock(&lock);
    if (bare[server] == NULL)
        bare[server] = tls_context_new_bare(server);
    struct tls_context *c = bare[server];
    pthread_mutex_unlock(&lock);
    return tls_context_hold(c);
}

struct tls_context *tls_context_hold(struct tls_context *c)
{
    pthread_mutex_lock(&lock);
    if (c != NULL)
        c->users++;
    pthread_mutex_unlock(&lock);
    return c;
}

void tls_context_put(struct tls_context *c)
{
    if (c == NULL)
        return;
    pthread_mutex_lock(&lock);
    bool last = --c->users == 0;
    pthread_mutex_unlock(&lock);
    if (last)
        tls_context_free(c);
}

static void publish_notes_locked(void)
{
    struct security_notes all = plan_notes;

    for (int use = 0; use < TLS_USES; use++)
        if (current[use] != NULL)
            security_notes_merge(&all, &current[use]->notes);
    security_notes_publish(NOTES_OF_TLS, &all);
}

void tls_context_replace(enum tls_use use, struct tls_context *old, struct tls_context *next)
{
    pthread_mutex_lock(&lock);
    bool still_current = current[use] == old;
    if (still_current) {
        current[use] = next;
        publish_notes_locked();
    }
    pthread_mutex_unlock(&lock);
    tls_context_put(still_current ? old : next);
}

/* ---- expiry ---- */

struct expiry {
    const char *setting;
    int64_t at_s, days_left;
    bool soon;
};

/* One for each setting that names a certificate; returns how many. */
static size_t list_expiries(struct expiry out[TLS_USES])
{
    int64_t now_s = (int64_t)clock_system_s();
    size_t n = 0;

    pthread_mutex_lock(&lock);
    for (int use = 0; use < TLS_USES; use++) {
        const struct tls_context *c = current[use];
        bool skip = c == NULL || c->setting == NULL;
        for (size_t i = 0; i < n && !skip; i++)
            skip = out[i].setting == c->setting;
        if (skip)
            continue;
        int64_t days = (c->expires_s - now_s) / DAY_S;
        out[n++] = (struct expiry){c->setting, c->expires_s, days, now_s >= c->warn_s};
    }
    pthread_mutex_unlock(&lock);
    return n;
}

static void warn_of_expiries(void)
{
    struct expiry all[TLS_USES];

    for (size_t i = 0, n = list_expiries(all); i < n; i++)
        if (all[i].soon)
            log_warning("%s expires at %s: replace it", all[i].setting, phrase_time((uint64_t)all[i].at_s).text);
}

const char *tls_expires_soon(int64_t *at_s)
{
    struct expiry all[TLS_USES];
    const char *setting = NULL;

    for (size_t i = 0, n = list_expiries(all); i < n; i++) {
        if (all[i].soon && (setting == NULL || all[i].at_s < *at_s)) {
            setting = all[i].setting;
            *at_s = all[i].at_s;
        }
    }
    return setting;
}

bool tls_node_certificate_has_expired(uint64_t now_s)
{
    bool has_expired = false;

    pthread_mutex_lock(&lock);
    for (int use = 0; use < TLS_USES; use++) {
        const struct tls_context *c = current[use];

        has_expired |= use != TLS_NBD && use != TLS_S3 && c != NULL && c->setting != NULL && c->expires_s <= (int64_t)now_s;
    }
    pthread_mutex_unlock(&lock);
    return has_expired;
}

void tls_status(struct jsonw *w)
{
    struct expiry all[TLS_USES];

    if (!any_on)
        return;
    jsonw_key(w, "Tls");
    jsonw_object(w);
    jsonw_put_bool(w, "Kernel", kernel_has_it);
    jsonw_key(w, "Certificates");
    jsonw_array(w);
    for (size_t i = 0, n = list_expiries(all); i < n; i++) {
        jsonw_object(w);
        jsonw_put_str(w, "Setting", all[i].setting);
        jsonw_put_i64(w, "DaysLeft", all[i].days_left);
        jsonw_put_bool(w, "ExpiresSoon", all[i].soon);
        jsonw_object_end(w);
    }
    jsonw_array_end(w);
    jsonw_object_end(w);
}

void tls_metrics(struct text_buffer *out)
{
    static const char *const outcomes[TLS_OUTCOMES] = {"library", "kernel", "failed", "self"};
    struct expiry all[TLS_USES];
    struct metric_family f;
    uint64_t soon = 0;

    if (!any_on && keyring_count() == 0)
        return;
    f = metric_family(out, METRIC_GAUGE, "dfs_tls_certificate_expiry_seconds", "Unix time when a certificate or its CA expires.");
    for (size_t i = 0, n = list_expiries(all); i < n; i++) {
        metric_put(f, LABELS("setting", all[i].setting), all[i].at_s > 0 ? (uint64_t)all[i].at_s : 0);
        soon += all[i].soon;
    }
    metric_put_gauge(out, "dfs_tls_certificates_expiring", "Certificates near the end of their lifetime.", soon);
    f = metric_family(out, METRIC_COUNTER, "dfs_tls_handshakes_total", "Handshakes: failed, or by what encrypts the connection.");
    for (int i = 0; i < TLS_OUTCOMES; i++)
        metric_put(f, LABELS("outcome", outcomes[i]), metric_value(&handshakes[i]));
}

/* ---- from settings to plans ---- */

static bool is_set(const struct setting *s)
{
    return s->text != NULL && s->text[0] != '\0';
}

struct planning {
    const struct security_options *o;
    bool strict;
    struct security_notes notes;
    struct tls_plan plans[TLS_USES];
};

/* With only one of the two settings, a port looks protected but is not.  SeaweedFS then runs without TLS, or exits if `fatal`. */
static bool check_pair(struct planning *g, const struct setting *s, const struct setting *other, bool fatal)
{
    if (!is_set(s) || is_set(other))
        return true;
    const char *dot = strrchr(other->name, '.');
    return tls_warn(&g->notes, g->strict || fatal, s, "is not enough: add %s = \"FILE\" to [%.*s]", dot + 1,
                    (int)(dot - other->name), other->name);
}

static bool needs(struct planning *g, const struct setting *s, const struct setting *other)
{
    return check_pair(g, s, other, false);
}

static bool go_together(struct planning *g, const struct setting *a, const struct setting *b)
{
    return needs(g, a, b) && needs(g, b, a);
}

static bool plan_grpc_client(struct planning *g, const struct grpc_tls_settings *s, enum tls_use use)
{
    bool apart = is_set(&s->client_cert) && is_set(&s->client_key);
    struct tls_plan *p = &g->plans[use];

    *p = (struct tls_plan){
        .grpc = true, .ca = &g->o->grpc_ca, .cert = apart ? &s->client_cert : &s->cert, .key = apart ? &s->client_key : &s->key,
    };
    p->on = is_set(p->cert) && is_set(p->key) && is_set(p->ca);
    return go_together(g, &s->cert, &s->key) && go_together(g, &s->client_cert, &s->client_key) &&
           needs(g, &s->client_cert, &s->cert) && needs(g, &s->cert, p->ca);
}

static bool plan_grpc_server(struct planning *g, const struct grpc_tls_settings *s, const char *host, enum tls_use use)
{
    const struct security_options *o = g->o;

    g->plans[use] = (struct tls_plan){
        .on = is_set(&s->cert) && is_set(&s->key) && is_set(&o->grpc_ca), .server = true, .grpc = true, .cert = &s->cert,
        .key = &s->key, .ca = &o->grpc_ca, .host = host, .names = s->common_names.text, .domain = o->grpc_wildcard_domain.text,
    };
    return needs(g, &o->grpc_ca, &s->cert) && needs(g, &s->common_names, &s->cert) && needs(g, &o->grpc_wildcard_domain, &s->cert);
}

static bool has_https(const struct https_settings *s)
{
    return is_set(&s->cert) && is_set(&s->key);
}

static bool is_readable(const struct setting *s)
{
    int fd = -1;
    bool readable = is_set(s) && disk_open(s->text, O_RDONLY, &fd) == 0;

    disk_close(&fd);
    return readable;
}

/* Without https.client.enabled SeaweedFS calls in clear text, and still reaches its masters, over gRPC.  Ours are called over HTTP,
 * so HTTPS is implied.  grpc.ca, which SeaweedFS checks a master by, stands in for a missing CA.  A file of the disabled section
 * that cannot be read does not prevent the start. */
static bool plan_implied_http_client(struct planning *g, struct tls_plan *p)
{
    static const struct setting unset = {.name = "https.client.cert", .text = "", .where = ""};
    const struct security_options *o = g->o;

    if (!is_readable(p->cert) || !is_readable(p->key))
        p->cert = p->key = &unset;
    if (!is_set(p->ca))
        p->ca = &o->grpc_ca;
    p->trusts_anybody |= !is_set(p->ca);
    p->on = p->trusts_anybody || is_readable(p->ca);
    return !p->trusts_anybody || tls_warn(&g->notes, g->strict, has_https(&o->https_master) ? &o->https_master.cert :
                                          &o->https_volume.cert, "is not verified by callers: add ca = \"FILE\" to [https.client]");
}

static bool plan_http_client(struct planning *g)
{
    const struct https_settings *s = &g->o->https_client;
    struct tls_plan *p = &g->plans[TLS_HTTP_CLIENT];

    *p = (struct tls_plan){
        .on = g->o->https_client_enabled.number != 0, .cert = &s->cert, .key = &s->key, .ca = &s->ca,
        .trusts_anybody = g->o->https_client_skip_verify.number != 0,
    };
    if (!p->on && !g->strict && (has_https(&g->o->https_master) || has_https(&g->o->https_volume)))
        return plan_implied_http_client(g, p);
    return !p->on || (check_pair(g, &s->cert, &s->key, true) && check_pair(g, &s->key, &s->cert, true));
}

static bool plan_http_server(struct planning *g, const struct https_settings *s, const char *host, enum tls_use use)
{
    const struct security_options *o = g->o;
    bool volume = use == TLS_HTTP_VOLUME;

    g->plans[use] = (struct tls_plan){
        .on = has_https(s), .server = true, .cert = &s->cert, .key = &s->key, .ca = &s->ca,
        .host = o->https_client_skip_verify.number != 0 ? NULL : host,
    };
    if (has_https(s) && o->https_client_enabled.number == 0 &&
        !tls_warn(&g->notes, g->strict, &s->cert,
                  "is not enough, since servers also call one another: add enabled = true to [https.client]"))
        return false;
    /* With `ca` and no certificate, a SeaweedFS volume server rejects everyone, so ours must not accept everyone. */
    return check_pair(g, &s->cert, &s->key, volume && is_set(&s->ca)) && check_pair(g, &s->key, &s->cert, !volume) &&
           check_pair(g, &s->ca, &s->cert, volume) && needs(g, &s->ca, &o->https_client.cert);
}

static bool plan_master(struct planning *g, const char *host)
{
    return plan_grpc_client(g, &g->o->grpc_master, TLS_GRPC_CLIENT) &&
           plan_grpc_server(g, &g->o->grpc_master, host, TLS_GRPC_MASTER) &&
           plan_http_server(g, &g->o->https_master, host, TLS_HTTP_MASTER);
}

static bool plan_volume(struct planning *g, const char *host)
{
    const struct security_options *o = g->o;

    return plan_grpc_client(g, &o->grpc_volume, TLS_GRPC_VOLUME_CLIENT) &&
           plan_grpc_server(g, &o->grpc_volume, host, TLS_GRPC_VOLUME) &&
           plan_http_server(g, &o->https_volume, host, TLS_HTTP_VOLUME) &&
           (o->https_client_enabled.number == 0 || needs(g, &o->https_client_enabled, &o->https_volume.cert));
}

static void name_nbd_file(struct nbd_file *f, const char *dir, const char *name, const char *where)
{
    snprintf(f->path, sizeof f->path, "%s/%s", dir, name);
    f->setting = (struct setting){.name = "nbd.tls", .text = f->path, .where = where};
}

void tls_serve_nbd(const char *dir, const char *where)
{
    name_nbd_file(&nbd_cert, dir, "node.crt", where);
    name_nbd_file(&nbd_key, dir, "node.key", where);
    name_nbd_file(&nbd_ca, dir, "ca.crt", where);
}

void tls_serve_s3(const char *cert_file, const char *key_file, const char *where)
{
    s3_cert = (struct setting){.name = "s3.cert.file", .text = cert_file, .where = where};
    s3_key = (struct setting){.name = "s3.key.file", .text = key_file, .where = where};
    s3_ca = (struct setting){.name = "", .text = "", .where = where};
}

static bool plan_all(struct planning *g, const char *master_host, const char *volume_host)
{
    bool is_tool = master_host == NULL && volume_host == NULL;

    g->plans[TLS_NBD] = (struct tls_plan){
        .on = is_set(&nbd_cert.setting), .server = true, .cert = &nbd_cert.setting, .key = &nbd_key.setting, .ca = &nbd_ca.setting,
    };
    g->plans[TLS_S3] = (struct tls_plan){.on = is_set(&s3_cert), .server = true, .cert = &s3_cert, .key = &s3_key, .ca = &s3_ca};
    if (!plan_http_client(g) || (is_tool && !plan_grpc_client(g, &g->o->grpc_client, TLS_GRPC_CLIENT)) ||
        (master_host != NULL && !plan_master(g, master_host)) || (volume_host != NULL && !plan_volume(g, volume_host)))
        return false;
    for (struct tls_plan *p = g->plans; p < g->plans + TLS_USES; p++) {
        p->strict = g->strict;
        p->min_version = &g->o->tls_min_version;
        p->max_version = &g->o->tls_max_version;
        p->cipher_suites = &g->o->tls_cipher_suites;
    }
    return true;
}

/* ---- from plans to contexts ---- */

static bool limits_names(const char *names, const char *domain)
{
    return names[0] != '\0' || domain[0] != '\0';
}

/* A half-written file must not remove the protection of a port. */
static bool checks_clients_as_before(const struct tls_plan *p, const struct tls_context *before)
{
    if (is_set(p->ca) != before->verifies)
        return tls_fail(p->ca, "is not reloaded: enabling or disabling client certificates requires a restart");
    if (p->grpc && limits_names(before->plan.names, before->plan.domain) && !limits_names(p->names, p->domain))
        return tls_fail(p->cert, "is not reloaded: the allowed names were removed, and allowing every name requires a restart");
    return true;
}

static bool make_context(const struct tls_plan *p, const struct tls_context *before, struct tls_context **out)
{
    if (settled && p->on != (before != NULL))
        return tls_fail(p->cert, "is not reloaded: enabling or disabling TLS requires a restart");
    if (!p->on)
        return true;
    if (before != NULL && p->server && !checks_clients_as_before(p, before))
        return false;
    const char *why = openssl_init();
    if (why != NULL)
        return tls_fail(p->cert, "cannot be used: %s", why);
    *out = tls_context_new(p, before);
    return *out != NULL;
}

/* Checked once, because each failed attempt makes the kernel search for the module. */
static bool ask_kernel(void)
{
    char list[256] = "";
    int fd = -1;

    if (disk_open("/proc/sys/net/ipv4/tcp_available_ulp", O_RDONLY, &fd) == 0)
        (void)disk_read(fd, list, sizeof list - 1, 0, NULL);
    disk_close(&fd);
    return strstr(list, "tls") != NULL;
}

static void settle(const struct security_options *o, bool is_master, const struct tls_plan plans[TLS_USES])
{
    for (int use = 0; use < TLS_USES; use++) {
        on[use] = plans[use].on;
        any_on |= on[use];
    }
    if (on[TLS_HTTP_CLIENT]) {
        serves_https[ADDR_OF_MASTER] = has_https(&o->https_master) || (!is_master && !is_set(&o->https_volume.cert));
        serves_https[ADDR_OF_VOLUME_SERVER] = o->https_client_enabled.number != 0 || has_https(&o->https_volume);
        serves_https[ADDR_OF_S3] = o->https_client_enabled.number != 0;
    }
    if (serves_https[ADDR_OF_VOLUME_SERVER])
        addr_use_https();
    if (on[TLS_HTTP_VOLUME]) {
        kernel_has_it = ask_kernel();
        if (!kernel_has_it)
            log_info("this kernel has no TLS offload (modprobe tls): OpenSSL encrypts the files, without sendfile");
    }
    settled = true;
}

static void swap_with_current(struct tls_context *contexts[TLS_USES], const struct security_notes *notes)
{
    pthread_mutex_lock(&lock);
    for (int use = 0; use < TLS_USES; use++) {
        struct tls_context *old = current[use];
        current[use] = contexts[use];
        contexts[use] = old;
    }
    plan_notes = *notes;
    publish_notes_locked();
    pthread_mutex_unlock(&lock);
}

static const char *set_up(const struct security_options *o, const char *master_host, const char *volume_host, bool strict,
                          bool is_dry_run)
{
    struct planning g = {.o = o, .strict = strict};
    struct tls_context *contexts[TLS_USES] = {0};
    bool ok = plan_all(&g, master_host, volume_host), misnamed = false;

    for (enum tls_use use = 0; use < TLS_USES && ok; use++) {
        struct tls_context *before = on[use] ? tls_context_get(use) : NULL;

        g.plans[use].among_misnamed = misnamed; /* the servers' uses come first */
        ok = make_context(&g.plans[use], before, &contexts[use]);
        misnamed |= contexts[use] != NULL && contexts[use]->misnamed && g.plans[use].grpc;
        tls_context_put(before);
    }
    if (ok && !is_dry_run) {
        swap_with_current(contexts, &g.notes);
        warn_of_expiries();
        if (!settled)
            settle(o, master_host != NULL, g.plans);
    }
    for (int use = 0; use < TLS_USES; use++)
        tls_context_put(contexts[use]);
    return ok ? NULL : tls_error_text();
}

const char *tls_setup(const struct security_options *o, const char *master_host, const char *volume_host, bool strict)
{
    return set_up(o, master_host, volume_host, strict, false);
}

const char *tls_trust_also(const struct setting *ca)
{
    struct tls_context *c = tls_context_get(TLS_HTTP_CLIENT);
    bool is_loaded = tls_context_trust(c, ca);

    tls_context_put(c);
    return is_loaded ? NULL : tls_error_text();
}

const char *tls_check_reload(const struct security_options *o, const char *master_host, const char *volume_host, bool strict)
{
    return set_up(o, master_host, volume_host, strict, true);
}
