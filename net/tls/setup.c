#include "net/tls/setup.h"

#include <fcntl.h>
#include <pthread.h>
#include <string.h>

#include "net/addr.h"
#include "net/sys/clock.h"
#include "net/sys/disk.h"
#include "net/sys/log.h"
#include "net/tls/context.h"

#define DAY_S 86400
#define WARNING_DAYS 28

/* Not changed once threads run. */
static bool settled, any_on, on[TLS_USES], masters_are_plain, kernel_has_it;

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* for current[] and each context's users */
static struct tls_context *current[TLS_USES];
static struct metric_counter handshakes[TLS_OUTCOMES];

bool tls_is_on(enum tls_use use)
{
    return on[use];
}

bool tls_masters_are_plain(void)
{
    return masters_are_plain;
}

bool tls_kernel_has_it(void)
{
    return kernel_has_it;
}

void tls_count_handshake(enum tls_outcome outcome)
{
    metric_add(&handshakes[outcome], 1);
}

struct tls_context *tls_context_take(enum tls_use use)
{
    pthread_mutex_lock(&lock);
    struct tls_context *c = current[use];
    c->users++;
    pthread_mutex_unlock(&lock);
    return c;
}

void tls_context_give_back(struct tls_context *c)
{
    if (c == NULL)
        return;
    pthread_mutex_lock(&lock);
    bool last = --c->users == 0;
    pthread_mutex_unlock(&lock);
    if (last)
        tls_context_free(c);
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
    int64_t now_s = (int64_t)clock_wall_s();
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
        out[n++] = (struct expiry){c->setting, c->expires_s, days, days < WARNING_DAYS};
    }
    pthread_mutex_unlock(&lock);
    return n;
}

static void warn_of_expiries(void)
{
    struct expiry all[TLS_USES];

    for (size_t i = 0, n = list_expiries(all); i < n; i++)
        if (all[i].soon)
            log_warning("%s expires in %lld days: replace it and send SIGHUP", all[i].setting, (long long)all[i].days_left);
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

void tls_metrics(struct metric_text *out, void *unused)
{
    static const char *const outcomes[TLS_OUTCOMES] = {"outcome=\"library\"", "outcome=\"kernel\"", "outcome=\"failed\""};
    struct expiry all[TLS_USES];
    uint64_t soon = 0;

    (void)unused;
    if (!any_on)
        return;
    metric_text_head(out, "dfs_tls_certificate_expiry_seconds", "gauge", "Unix time at which a certificate or its issuer expires.");
    for (size_t i = 0, n = list_expiries(all); i < n; i++) {
        char label[64];
        snprintf(label, sizeof label, "setting=\"%s\"", all[i].setting);
        metric_text_i64(out, "dfs_tls_certificate_expiry_seconds", label, all[i].at_s);
        soon += all[i].soon;
    }
    metric_text_head(out, "dfs_tls_certificates_expiring", "gauge", "Certificates with less than four weeks left.");
    metric_text_u64(out, "dfs_tls_certificates_expiring", "", soon);
    metric_text_head(out, "dfs_tls_handshakes_total", "counter", "Handshakes that failed, and the others by who then encrypts.");
    for (int i = 0; i < TLS_OUTCOMES; i++)
        metric_text_u64(out, "dfs_tls_handshakes_total", outcomes[i], metric_value(&handshakes[i]));
}

/* ---- from settings to plans ---- */

static bool is_set(const struct setting *s)
{
    return s->text != NULL && s->text[0] != '\0';
}

/* Half of the settings would leave a port open that looks closed. */
static bool needs(const struct setting *s, const struct setting *other)
{
    if (!is_set(s) || is_set(other))
        return true;
    const char *dot = strrchr(other->name, '.');
    return tls_refuse(s, "is not enough: add %s = \"FILE\" to [%.*s]", dot + 1, (int)(dot - other->name), other->name);
}

static bool go_together(const struct setting *a, const struct setting *b)
{
    return needs(a, b) && needs(b, a);
}

static bool plan_grpc_client(const struct security_options *o, const struct grpc_tls_settings *s, struct tls_plan *p)
{
    bool apart = is_set(&s->client_cert);

    *p = (struct tls_plan){
        .on = is_set(&s->cert), .grpc = true, .ca = &o->grpc_ca,
        .cert = apart ? &s->client_cert : &s->cert, .key = apart ? &s->client_key : &s->key,
    };
    return go_together(&s->cert, &s->key) && go_together(&s->client_cert, &s->client_key) && needs(&s->client_cert, &s->cert) &&
           needs(&s->cert, &o->grpc_ca);
}

static bool plan_grpc_server(const struct security_options *o, const struct grpc_tls_settings *s, const char *host,
                             struct tls_plan *p)
{
    *p = (struct tls_plan){
        .on = is_set(&s->cert), .server = true, .grpc = true, .cert = &s->cert, .key = &s->key, .ca = &o->grpc_ca, .host = host,
        .names = s->common_names.text, .domain = o->grpc_wildcard_domain.text,
    };
    return needs(&o->grpc_ca, &s->cert) && needs(&s->common_names, &s->cert) && needs(&o->grpc_wildcard_domain, &s->cert);
}

static bool plan_http_client(const struct security_options *o, struct tls_plan *p)
{
    const struct https_settings *s = &o->https_client;

    *p = (struct tls_plan){
        .on = o->https_client_enabled.number != 0, .cert = &s->cert, .key = &s->key, .ca = &s->ca,
        .trusts_anybody = o->https_client_skip_verify.number != 0,
    };
    return !p->on || go_together(&s->cert, &s->key);
}

static bool plan_http_server(const struct security_options *o, const struct https_settings *s, const char *host, struct tls_plan *p)
{
    *p = (struct tls_plan){
        .on = is_set(&s->cert), .server = true, .cert = &s->cert, .key = &s->key, .ca = &s->ca,
        .host = o->https_client_skip_verify.number != 0 ? NULL : host,
    };
    if (p->on && o->https_client_enabled.number == 0)
        return tls_refuse(&s->cert, "is not enough, since servers call one another: add enabled = true to [https.client]");
    return go_together(&s->cert, &s->key) && needs(&s->ca, &s->cert) && needs(&s->ca, &o->https_client.cert);
}

static bool plan_master(const struct security_options *o, const char *host, struct tls_plan plans[TLS_USES])
{
    return plan_grpc_client(o, &o->grpc_master, &plans[TLS_GRPC_CLIENT]) &&
           plan_grpc_server(o, &o->grpc_master, host, &plans[TLS_GRPC_MASTER]) &&
           plan_http_server(o, &o->https_master, host, &plans[TLS_HTTP_MASTER]);
}

static bool plan_volume(const struct security_options *o, const char *host, struct tls_plan plans[TLS_USES])
{
    return plan_grpc_client(o, &o->grpc_volume, &plans[TLS_GRPC_VOLUME_CLIENT]) &&
           plan_grpc_server(o, &o->grpc_volume, host, &plans[TLS_GRPC_VOLUME]) &&
           plan_http_server(o, &o->https_volume, host, &plans[TLS_HTTP_VOLUME]) &&
           (o->https_client_enabled.number == 0 || needs(&o->https_client_enabled, &o->https_volume.cert));
}

static bool plan_all(const struct security_options *o, const char *master_host, const char *volume_host,
                     struct tls_plan plans[TLS_USES])
{
    if (!plan_http_client(o, &plans[TLS_HTTP_CLIENT]))
        return false;
    if (master_host == NULL && volume_host == NULL)
        return plan_grpc_client(o, &o->grpc_client, &plans[TLS_GRPC_CLIENT]);
    return (master_host == NULL || plan_master(o, master_host, plans)) &&
           (volume_host == NULL || plan_volume(o, volume_host, plans));
}

/* ---- from plans to contexts ---- */

static bool limits_names(const char *names, const char *domain)
{
    return names[0] != '\0' || domain[0] != '\0';
}

/* A file that is half written must not open a port. */
static bool checks_clients_as_before(const struct tls_plan *p, const struct tls_context *before)
{
    if (is_set(p->ca) != before->verifies)
        return tls_refuse(p->ca, "is not taken: only a restart switches client certificates on or off");
    if (p->grpc && limits_names(before->names, before->domain) && !limits_names(p->names, p->domain))
        return tls_refuse(p->cert, "is not taken: the allowed names are gone, and only a restart lets every name in");
    return true;
}

static bool make_context(const struct tls_plan *p, const struct tls_context *before, struct tls_context **out)
{
    if (settled && p->on != (before != NULL))
        return tls_refuse(p->cert, "is not taken: only a restart switches TLS on or off");
    if (!p->on)
        return true;
    if (before != NULL && p->server && !checks_clients_as_before(p, before))
        return false;
    const char *why = openssl_load();
    if (why != NULL)
        return tls_refuse(p->cert, "needs OpenSSL 3: %s", why);
    *out = tls_context_new(p);
    if (*out != NULL)
        (*out)->users = 1;
    return *out != NULL;
}

/* Asked once: a socket that asks in vain makes the kernel look for the module each time. */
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
        addr_use_https();
        masters_are_plain = !is_set(&o->https_master.cert) && (is_master || is_set(&o->https_volume.cert));
    }
    if (on[TLS_HTTP_VOLUME]) {
        kernel_has_it = ask_kernel();
        if (!kernel_has_it)
            log_info("this kernel offers no TLS (modprobe tls): files are encrypted by OpenSSL, without sendfile");
    }
    settled = true;
}

static void swap_with_current(struct tls_context *contexts[TLS_USES])
{
    pthread_mutex_lock(&lock);
    for (int use = 0; use < TLS_USES; use++) {
        struct tls_context *old = current[use];
        current[use] = contexts[use];
        contexts[use] = old;
    }
    pthread_mutex_unlock(&lock);
}

const char *tls_setup(const struct security_options *o, const char *master_host, const char *volume_host)
{
    struct tls_plan plans[TLS_USES] = {0};
    struct tls_context *contexts[TLS_USES] = {0};
    bool ok = plan_all(o, master_host, volume_host, plans);

    for (int use = 0; use < TLS_USES && ok; use++)
        ok = make_context(&plans[use], current[use], &contexts[use]); /* no other thread writes current[] */
    if (ok) {
        swap_with_current(contexts);
        warn_of_expiries();
        if (!settled)
            settle(o, master_host != NULL, plans);
    }
    for (int use = 0; use < TLS_USES; use++)
        tls_context_give_back(contexts[use]);
    return ok ? NULL : tls_refusal();
}
