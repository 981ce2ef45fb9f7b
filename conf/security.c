/* A server warns about weak settings, and fails on files that it cannot read.  A client uses what it finds, because it does not
 * enforce access control, and its user may have no access to the servers' files. */
#include "conf/security.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "conf/config_error.h"
#include "conf/ini.h"
#include "conf/security/gate_setup.h"
#include "conf/security/own_allowlists.h"
#include "conf/security/security_files.h"
#include "conf/security/security_watch.h"
#include "needle/err.h"
#include "net/addr.h"
#include "net/auth/allowlist.h"
#include "net/auth/gate.h"
#include "net/auth/tokens.h"
#include "net/auth/watchers.h"
#include "net/auth/whitelist.h"
#include "net/sys/log.h"
#include "net/tls/cluster_ca.h"
#include "net/tls/encryption.h"
#include "net/tls/reload_check.h"
#include "net/tls/setup.h"
#include "net/tls/tls.h"

static struct {
    enum command_id cmd;
    bool has_relative_path;
} started;

static struct security_files files; /* as last read */

/* Everything that holds secrets while settings are read.  Its memory is excluded from core dumps, and wiped afterwards. */
struct reading {
    struct security_settings settings, scratch;
};

static bool is_server(void)
{
    return command_is_daemon(started.cmd);
}

/* ---- checks ---- */

static int check_length(struct security_settings *s, const struct setting *key)
{
    if (key->text[0] == '\0' || strlen(key->text) >= SIGNING_KEY_MIN_BYTES)
        return 0;
    return security_settings_warn(s, "%s: %s is too short: use at least %u bytes, such as the output of `openssl rand -hex 32`",
                                  key->where, key->name, SIGNING_KEY_MIN_BYTES);
}

static int check_keys(struct security_settings *s, const struct token_settings *t, enum token_use use)
{
    if (t->key.text[0] != '\0')
        return check_length(s, &t->key) != 0 ? -1 : check_length(s, &t->other_key);
    if (t->other_key.text[0] != '\0')
        return security_settings_fail(s, "%s: %s alone does not enable tokens: add %s", t->other_key.where, t->other_key.name,
                                      t->key.name);
    /* A half-written or missing file must not disable authentication. */
    return tokens_needed(use) ? security_settings_fail(s, "%s was removed: disabling tokens requires a restart", t->key.name) : 0;
}

static int check_watchers(struct security_settings *s)
{
    const struct setting *token = &s->options.watch_token, *addresses = &s->options.watch_allowlist;
    struct whitelist list;

    whitelist_init(&list);
    int rc = whitelist_add(&list, bytes_str(addresses->text), NULL);

    whitelist_release(&list);
    if (rc != 0)
        return security_settings_fail(s, "%s: %s is not a list of addresses and networks such as 10.0.0.7,192.168.0.0/16",
                                      addresses->where, addresses->name);
    if (strlen(token->text) > WATCH_TOKEN_BYTES_MAX)
        return security_settings_fail(s, "%s: %s is longer than %u bytes", token->where, token->name, WATCH_TOKEN_BYTES_MAX);
    if (token->text[0] == '\0' && s->has_empty_watch_token) /* it weakens nothing, so even -strictSecurity accepts it */
        security_notes_add(&s->notes, "watch.token is empty, so no token gives the right to watch");
    return check_length(s, token);
}

static int read_all(struct reading *r, const struct config *c)
{
    struct security_settings *s = &r->settings;

    if (security_files_read(c, is_server(), &files, s, &r->scratch) != 0)
        return -1;
    if (is_server() && (check_keys(s, &s->options.write, TOKEN_WRITE) != 0 || check_keys(s, &s->options.read, TOKEN_READ) != 0))
        return -1;
    return is_server() ? check_watchers(s) : 0;
}

/* ---- handing on ---- */

int security_check_allowlist(const char *text, const char *where)
{
    return text[0] == '\0' || allowlist_check(bytes_str(text)) > 0
               ? 0
               : config_error(NULL, where, "whiteList is not a list of addresses and networks such as 10.0.0.7,192.168.0.0/16");
}

typedef const char *tls_step(const struct security_options *o, const char *master_host, const char *volume_host, bool strict);

static int apply_tls(struct security_settings *s, const struct config *c, tls_step *step)
{
    bool master = started.cmd == CMD_MASTER || (started.cmd == CMD_SERVER && c->common.run_master);
    bool volume = started.cmd == CMD_VOLUME || (started.cmd == CMD_SERVER && c->common.run_volume);
    struct grpc_tls_settings *grpc = &s->options.grpc_client;

    /* No other tool uses gRPC, and its user may have no access to these files. */
    if ((command_scope(started.cmd) & (IN(CLUSTER) | IN(BACKUP) | IN(LS) | IN(UNDO) | IN(PURGE) | IN_JOURNALS)) == 0)
        grpc->cert.text = grpc->key.text = grpc->client_cert.text = grpc->client_key.text = "";
    const char *why = step(&s->options, master ? c->master.ip : NULL, volume ? c->volume.ip : NULL, s->strict);
    return why == NULL ? 0 : security_settings_fail(s, "%s", why);
}

/* On failure, s->error has the reason, or is empty if the error was already printed. */
static int apply(struct security_settings *s, const struct config *c, bool again)
{
    const struct security_options *o = &s->options;

    if ((again && gate_check_reload(s) != 0) || apply_tls(s, c, tls_setup) != 0 || gate_setup(s, c, started.cmd, again) != 0)
        return -1;
    if (tokens_configure(o) != 0 || (is_server() && watchers_configure(o->watch_token.text, o->watch_allowlist.text) != 0))
        return security_settings_fail(s, "out of memory");
    if (is_server())
        security_watch_settings_file(files.used != NULL ? files.used : "");
    security_notes_publish(NOTES_OF_SETTINGS, &s->notes);
    return 0;
}

/* ---- reporting ---- */

static void report(void (*inform)(const char *line), void (*warn)(const char *line))
{
    struct security_notes notes;
    char line[2 * PATH_MAX], cwd[PATH_MAX];

    if (files.used == NULL)
        snprintf(line, sizeof line, "no security file was found; `man dfs.ini` lists the directories that were searched");
    else if (files.used[0] != '/' && getcwd(cwd, sizeof cwd) != NULL)
        snprintf(line, sizeof line, "the security file is '%s/%s'", cwd, files.used + (strncmp(files.used, "./", 2) == 0 ? 2 : 0));
    else
        snprintf(line, sizeof line, "the security file is '%s'", files.used);
    inform(line);
    for (const struct settings_file *f = files.found.list; f < files.found.list + files.found.count; f++) {
        snprintf(line, sizeof line, "the security file '%.*s' is ignored", PATH_MAX, f->path);
        if (f->path != files.used)
            inform(line);
    }
    security_notes_current(&notes);
    for (uint32_t i = 0; i < notes.count; i++)
        warn(notes.list[i]);
}

static void log_as_info(const char *line)
{
    log_info("%s", line);
}

static void log_as_warning(const char *line)
{
    log_warning("%s", line);
}

static void print_info(const char *line)
{
    printf("# %s\n", line);
}

static void print_warning(const char *line)
{
    fflush(stdout); /* both streams may go to one file */
    config_error(NULL, NULL, "warning: %s", line);
}

static void print_nothing(const char *)
{
}

int security_check_https(const struct config *c, enum command_id cmd)
{
    if (!c->names_https || tls_use_towards(ADDR_OF_MASTER) != TLS_NEVER)
        return 0;
    return config_error(command_table[cmd].name, NULL,
                        "an address begins with https://, but no security.toml turns on TLS for the masters: name one with "
                        "-security, or write http://");
}

void security_log(void)
{
    report(log_as_info, log_as_warning);
}

bool security_path_is_relative(void)
{
    return started.has_relative_path;
}

/* ---- start and reload ---- */

static bool has_settings(enum command_id cmd)
{
    for (size_t i = 0; i < option_count; i++)
        if (strcmp(option_table[i].name, "security") == 0)
            return option_applies(&option_table[i], cmd);
    return false;
}

static const char *origin_of(const struct config *c, const char *name, option_scope scope)
{
    const char *where = config_origin(c, name, scope)->where;

    return where != NULL ? where : "command line";
}

static bool is_relative(const char *path)
{
    return path != NULL && path[0] != '/';
}

/* A file that cannot be used is no error, because the system's certificate authorities may suffice. */
static void trust_aws_bundle(void)
{
    const struct setting bundle = {.name = "AWS_CA_BUNDLE", .text = getenv("AWS_CA_BUNDLE"), .where = ""};

    if (bundle.text == NULL || bundle.text[0] == '\0')
        return;
    const char *why = tls_trust_also(&bundle);

    if (why != NULL)
        config_error(NULL, NULL, "note: %s", why);
}

/* An S3 client uses none of the cluster's settings, and trusts the system's certificate authorities. */
static int start_https_client(void)
{
    struct security_settings *s = malloc(sizeof *s);

    if (s == NULL)
        return config_error(NULL, NULL, "out of memory");
    security_settings_init(s);
    s->options.https_client_enabled.number = 1;
    const char *why = tls_setup(&s->options, NULL, NULL, s->strict);

    free(s);
    if (why != NULL)
        return config_error(NULL, NULL, "%s", why);
    trust_aws_bundle();
    return 0;
}

int security_start(struct config *c, enum command_id cmd)
{
    struct reading *r;
    bool fine;

    if (cmd == CMD_BENCHMARK_S3 && mode_s3_uses_https(&c->mode))
        return start_https_client();
    if (!has_settings(cmd))
        return 0;
    started.cmd = cmd;
    if (c->common.has_plain_content)
        encryption_exempt_content();
    if (config_runs_gateway(c, cmd, CMD_NBD) && c->nbd.tls_dir[0] != '\0')
        tls_serve_nbd(c->nbd.tls_dir, origin_of(c, "tls", IN(NBD)));
    if (config_runs_gateway(c, cmd, CMD_S3) && c->s3.cert_file[0] != '\0')
        tls_serve_s3(c->s3.cert_file, c->s3.tls_key_file, origin_of(c, "cert.file", IN(S3)));
    if (config_runs_gateway(c, cmd, CMD_S3))
        cluster_ca_set_names(c->s3.ip, c->s3.ip_bind, c->s3.service.domain);
    r = sodium_init() != -1 ? sodium_malloc(sizeof *r) : NULL;
    fine = r != NULL && read_all(r, c) == 0 &&
           (!is_server() || own_allowlists_start(&r->settings, c) == 0) && apply(&r->settings, c, false) == 0;
    if (!fine && (r == NULL || r->settings.error[0] != '\0'))
        config_error(NULL, NULL, "%s", r != NULL ? r->settings.error : "out of memory");
    if (fine && !is_server())
        report(print_nothing, print_warning);
    started.has_relative_path = fine && (is_relative(files.used) || is_relative(ini_find(c->common.conf_file)) ||
                                         security_settings_have_relative_path(&r->settings));
    sodium_free(r);
    return fine ? 0 : -1;
}

void security_show(const struct config *c, setting_show_fn *show)
{
    struct reading *r = sodium_malloc(sizeof *r);

    if (r != NULL && read_all(r, c) == 0)
        security_settings_show(&r->settings, show);
    report(print_info, print_warning);
    sodium_free(r);
}

void security_check_reload(const struct config *c, const struct config *current, char *why, size_t cap)
{
    struct reading *r = sodium_malloc(sizeof *r);

    snprintf(why, cap, "%s", r != NULL ? "they cannot be read" : "out of memory");
    if (r == NULL)
        return;
    struct security_settings *s = &r->settings;
    config_errors_to_text(why, cap);
    if (read_all(r, c) == 0 && own_allowlists_check(s, current) == 0 && gate_check_reload(s) == 0 &&
        apply_tls(s, c, tls_check_reload) == 0)
        why[0] = '\0';
    else if (s->error[0] != '\0')
        snprintf(why, cap, "%s", s->error);
    config_errors_to_log();
    sodium_free(r);
}

/* A change that only needs a restart is no obstacle, so the checks of a reload do not apply. */
void security_check_start(const struct config *c)
{
    struct reading *r = security_watch_take_change() ? sodium_malloc(sizeof *r) : NULL;
    char error[SECURITY_NOTE_BYTES] = "", why[SECURITY_NOTE_BYTES] = "";

    if (r == NULL)
        return;
    config_errors_to_text(error, sizeof error);
    if (read_all(r, c) != 0)
        snprintf(why, sizeof why, "its security file has changed on disk: %.400s",
                 r->settings.error[0] != '\0' ? r->settings.error : error);
    else if (files.used == NULL)
        snprintf(why, sizeof why, "its security file is gone");
    config_errors_to_log();
    security_watch_judge_settings(why);
    sodium_free(r);
}

void security_reload(const struct config *c, const struct config *current)
{
    struct reading *r = sodium_malloc(sizeof *r);

    if (r != NULL && read_all(r, c) == 0 && own_allowlists_check(&r->settings, current) == 0 &&
        apply(&r->settings, c, true) == 0) {
        if (is_server())
            own_allowlists_reload(&r->settings, current);
        security_log();
        log_info("security settings reloaded");
    } else {
        log_error("security settings not reloaded: %s", r != NULL ? r->settings.error : "out of memory");
    }
    sodium_free(r);
}
