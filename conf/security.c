/* A server refuses weak keys and files that it cannot read.  A client takes what it finds: the store is not its to guard, and its
 * user may have no right to the servers' files. */
#include "conf/security.h"

#include <errno.h>
#include <limits.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "conf/complaint.h"
#include "conf/gate_setup.h"
#include "conf/ini.h"
#include "conf/security_settings.h"
#include "needle/check.h"
#include "net/auth/tokens.h"
#include "net/sys/log.h"
#include "net/tls/setup.h"

#define FILE_BYTES_MAX (128u * 1024u)

static struct {
    enum command_id cmd;
    const char *config_dir;
    const char *white_list; /* guard.white_list as it was then */
} started;

/* All that holds a secret on its way, in memory that is not dumped and is wiped at the end. */
struct reading {
    struct security_settings settings;
    char toml_path[PATH_MAX];
    char text[FILE_BYTES_MAX];
};

static bool is_server(void)
{
    return started.cmd == CMD_SERVER || started.cmd == CMD_MASTER || started.cmd == CMD_VOLUME;
}

/* ---- files ---- */

/* For a server, a link to nowhere counts, and so does a folder of SeaweedFS that it may not look into. */
static bool is_found(const char *folder, const char *path, bool folder_is_for_it)
{
    struct stat st;

    if (!is_server())
        return access(path, R_OK) == 0;
    return lstat(path, &st) == 0 || (errno == EACCES && folder_is_for_it && lstat(folder, &st) == 0);
}

/* Where SeaweedFS looks, in its order, and then beside dfs.ini. */
static const char *find_toml(const char *conf_file, char path[PATH_MAX])
{
    const char *slash = strrchr(conf_file, '/');
    char conf_dir[PATH_MAX];
    const char *const places[][2] = {{started.config_dir, ""}, {".", ""}, {getenv("HOME"), "/.seaweedfs"},
                                     {"/usr/local/etc", "/seaweedfs"}, {"/etc", "/seaweedfs"}, {conf_dir, ""}, {"/etc/dfs", ""}};
    char folder[PATH_MAX - sizeof "/security.toml"];

    snprintf(conf_dir, sizeof conf_dir, "%.*s", slash != NULL ? (int)(slash - conf_file) : 0, conf_file);
    for (size_t i = 0; i < ARRAY_LEN(places); i++) {
        if (places[i][0] == NULL || places[i][0][0] == '\0')
            continue;
        snprintf(folder, sizeof folder, "%s%s", places[i][0], places[i][1]);
        snprintf(path, PATH_MAX, "%s/security.toml", folder);
        if (is_found(folder, path, strcmp(folder, ".") != 0))
            return path;
    }
    return NULL;
}

static int check_mode(struct security_settings *s, const char *path)
{
    struct stat st;

    if (!is_server() || s->secret_line == 0 || stat(path, &st) != 0 || (st.st_mode & (S_IROTH | S_IWOTH)) == 0)
        return 0;
    return security_settings_refuse(s, "%s:%u: a signing key in a file that is open to all users (mode %04o): chmod o-rw %s", path,
                                    s->secret_line, st.st_mode & ACCESSPERMS, path);
}

static int read_toml(struct reading *r, const char *path)
{
    struct security_settings *s = &r->settings;
    FILE *f = fopen(path, "re");
    size_t n = 0;
    int err = errno;

    if (f != NULL) {
        setvbuf(f, NULL, _IONBF, 0); /* no copy of the keys on the heap */
        n = fread(r->text, 1, sizeof r->text, f);
        err = ferror(f) ? errno : n == sizeof r->text ? EFBIG : 0;
        fclose(f);
    }
    if (err != 0)
        return security_settings_refuse(s, "cannot read '%s': %s", path, strerror(err));
    security_settings_begin(s, path);
    return security_settings_from_toml(s, bytes_of(r->text, n)) != 0 ? -1 : check_mode(s, path);
}

static int read_ini(struct security_settings *s, const char *path)
{
    if (!is_server() && access(path, R_OK) != 0)
        return 0;
    security_settings_begin(s, path);
    return ini_read_security(s, path) != 0 ? -1 : check_mode(s, path);
}

/* ---- checks ---- */

static int check_length(struct security_settings *s, const struct setting *key)
{
    if (key->text[0] == '\0' || strlen(key->text) >= SIGNING_KEY_MIN_BYTES)
        return 0;
    return security_settings_refuse(s, "%s: %s is too short: it needs %u bytes or more, such as `openssl rand -hex 32` prints",
                                    key->where, key->name, SIGNING_KEY_MIN_BYTES);
}

static int check_keys(struct security_settings *s, const struct token_settings *t, enum token_use use)
{
    if (t->key.text[0] != '\0')
        return check_length(s, &t->key) != 0 ? -1 : check_length(s, &t->other_key);
    if (t->other_key.text[0] != '\0')
        return security_settings_refuse(s, "%s: %s alone asks for no token: add %s", t->other_key.where, t->other_key.name,
                                        t->key.name);
    /* A file that is half written, or has been moved away, must not open the store. */
    return tokens_needed(use) ? security_settings_refuse(s, "%s is gone: only a restart switches tokens off", t->key.name) : 0;
}

static int read_all(struct reading *r, const struct config *c)
{
    struct security_settings *s = &r->settings;
    const char *ini = ini_find(c->common.conf_file), *named = c->common.security_file;
    const char *toml = named[0] != '\0' ? named : find_toml(ini != NULL ? ini : "", r->toml_path);

    security_settings_init(s);
    if ((toml != NULL && read_toml(r, toml) != 0) || (ini != NULL && read_ini(s, ini) != 0) ||
        security_settings_from_environment(s) != 0)
        return -1;
    if (is_server() && (check_keys(s, &s->options.write, TOKEN_WRITE) != 0 || check_keys(s, &s->options.read, TOKEN_READ) != 0))
        return -1;
    return 0;
}

/* ---- handing on ---- */

/* guard.white_list adds to -whiteList. */
static int add_white_list(struct config *c, const struct setting *list)
{
    const char *before = c->common.white_list;
    struct option_origin *origin = config_origin(c, "whiteList", SHARED), own = *origin;
    char *both;
    int n;

    started.white_list = "";
    if (!is_server() || list->text[0] == '\0')
        return 0;
    *origin = (struct option_origin){0}; /* the option only lends its check */
    if (option_set(c, started.cmd, "whiteList", list->text, list->where) != 0)
        return -1;
    *origin = own;
    started.white_list = c->common.white_list;
    n = asprintf(&both, "%s%s%s", before, before[0] != '\0' ? "," : "", started.white_list);
    if (n == -1)
        return -1;
    c->common.white_list = c->master.white_list = c->volume.white_list = config_keep(c, both, (size_t)n);
    free(both);
    return c->common.white_list != NULL ? 0 : -1;
}

static int apply_tls(struct security_settings *s, const struct config *c)
{
    bool master = started.cmd == CMD_MASTER || (started.cmd == CMD_SERVER && c->common.run_master);
    bool volume = started.cmd == CMD_VOLUME || (started.cmd == CMD_SERVER && c->common.run_volume);
    struct grpc_tls_settings *grpc = &s->options.grpc_client;

    /* No other tool speaks gRPC, and its user may have no right to these files. */
    if (started.cmd != CMD_CLUSTER && started.cmd != CMD_BACKUP && started.cmd != CMD_UNDO && started.cmd != CMD_PURGE)
        grpc->cert.text = grpc->key.text = grpc->client_cert.text = grpc->client_key.text = "";
    const char *why = tls_setup(&s->options, master ? c->master.ip : NULL, volume ? c->volume.ip : NULL);
    return why == NULL ? 0 : security_settings_refuse(s, "%s", why);
}

/* Not 0: s->error says why, or is empty when that has been said. */
static int apply(struct security_settings *s, const struct config *c, bool again)
{
    const struct security_options *o = &s->options;

    if ((again && gate_check_reload(s) != 0) || apply_tls(s, c) != 0 || gate_setup(s, c, started.cmd, again) != 0)
        return -1;
    if (again && strcmp(o->white_list.text, started.white_list) != 0)
        log_warning("%s has changed: that takes a restart", o->white_list.name);
    return tokens_configure(o) == 0 ? 0 : security_settings_refuse(s, "out of memory");
}

static bool has_settings(enum command_id cmd)
{
    for (size_t i = 0; i < option_count; i++)
        if (strcmp(option_table[i].name, "security") == 0)
            return option_applies(&option_table[i], cmd);
    return false;
}

int security_start(struct config *c, enum command_id cmd, const char *config_dir)
{
    struct reading *r;
    bool fine;

    if (!has_settings(cmd))
        return 0;
    started.cmd = cmd;
    started.config_dir = config_dir;
    r = sodium_init() != -1 ? sodium_malloc(sizeof *r) : NULL;
    fine = r != NULL && read_all(r, c) == 0 && add_white_list(c, &r->settings.options.white_list) == 0 &&
           apply(&r->settings, c, false) == 0;
    if (!fine && (r == NULL || r->settings.error[0] != '\0'))
        complain(NULL, NULL, "%s", r != NULL ? r->settings.error : "out of memory");
    sodium_free(r);
    return fine ? 0 : -1;
}

void security_show(const struct config *c, setting_show_fn *show)
{
    struct reading *r = sodium_malloc(sizeof *r);

    if (r != NULL && read_all(r, c) == 0)
        security_settings_show(&r->settings, show);
    sodium_free(r);
}

void security_reload(const struct config *c)
{
    struct reading *r = sodium_malloc(sizeof *r);

    if (r != NULL && read_all(r, c) == 0 && apply(&r->settings, c, true) == 0)
        log_info("security settings read anew");
    else
        log_error("security settings not taken: %s", r != NULL ? r->settings.error : "out of memory");
    sodium_free(r);
}
