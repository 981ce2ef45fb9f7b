/* Names are case-insensitive, as in SeaweedFS.  Unknown names are reported, because a misspelled key leaves the cluster open. */
#include "conf/security/security_settings.h"

#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "conf/option.h"
#include "conf/parsers/toml.h"
#include "needle/check.h"
#include "net/text/ascii.h"

enum kind { TEXT, PATH, SECRET, SECONDS, SWITCH };

#define PASTED_KEY_DIGITS_MIN 32u
#define AT(field) offsetof(struct security_options, field)

static const struct row {
    const char *name;
    size_t offset;
    enum kind kind;
    uint32_t dflt;
} rows[] = {
    {"jwt.signing.key", AT(write.key), SECRET, 0},
    {"jwt.signing.other_key", AT(write.other_key), SECRET, 0},
    {"jwt.signing.expires_after_seconds", AT(write.expires_s), SECONDS, 10},
    {"jwt.signing.optional", AT(write.optional), SWITCH, 0},
    {"jwt.signing.read.key", AT(read.key), SECRET, 0},
    {"jwt.signing.read.other_key", AT(read.other_key), SECRET, 0},
    {"jwt.signing.read.expires_after_seconds", AT(read.expires_s), SECONDS, 60},
    {"jwt.signing.read.optional", AT(read.optional), SWITCH, 0},
    {"access.ui", AT(access_ui), SWITCH, 0},
    {"guard.white_list", AT(white_list), TEXT, 0},
    {"watch.token", AT(watch_token), SECRET, 0},
    {"watch.allowlist", AT(watch_allowlist), TEXT, 0},
    {"cluster.key", AT(cluster_key), SECRET, 0},
    {"cluster.key_file", AT(cluster_key_file), PATH, 0},
    {"cluster.replicate_by_token", AT(replicate_by_token), SWITCH, 0},
    {"cluster.optional", AT(cluster_optional), SWITCH, 0},
    {"cluster.legacy_proofs", AT(legacy_proofs), SWITCH, 0},
    {"grpc.ca", AT(grpc_ca), PATH, 0},
    {"grpc.allowed_wildcard_domain", AT(grpc_wildcard_domain), TEXT, 0},
    {"grpc.master.cert", AT(grpc_master.cert), PATH, 0},
    {"grpc.master.key", AT(grpc_master.key), PATH, 0},
    {"grpc.master.client_cert", AT(grpc_master.client_cert), PATH, 0},
    {"grpc.master.client_key", AT(grpc_master.client_key), PATH, 0},
    {"grpc.master.allowed_commonNames", AT(grpc_master.common_names), TEXT, 0},
    {"grpc.volume.cert", AT(grpc_volume.cert), PATH, 0},
    {"grpc.volume.key", AT(grpc_volume.key), PATH, 0},
    {"grpc.volume.client_cert", AT(grpc_volume.client_cert), PATH, 0},
    {"grpc.volume.client_key", AT(grpc_volume.client_key), PATH, 0},
    {"grpc.volume.allowed_commonNames", AT(grpc_volume.common_names), TEXT, 0},
    {"grpc.client.cert", AT(grpc_client.cert), PATH, 0},
    {"grpc.client.key", AT(grpc_client.key), PATH, 0},
    {"grpc.client.client_cert", AT(grpc_client.client_cert), PATH, 0},
    {"grpc.client.client_key", AT(grpc_client.client_key), PATH, 0},
    {"grpc.client.allowed_commonNames", AT(grpc_client.common_names), TEXT, 0},
    {"https.master.cert", AT(https_master.cert), PATH, 0},
    {"https.master.key", AT(https_master.key), PATH, 0},
    {"https.master.ca", AT(https_master.ca), PATH, 0},
    {"https.volume.cert", AT(https_volume.cert), PATH, 0},
    {"https.volume.key", AT(https_volume.key), PATH, 0},
    {"https.volume.ca", AT(https_volume.ca), PATH, 0},
    {"https.client.cert", AT(https_client.cert), PATH, 0},
    {"https.client.key", AT(https_client.key), PATH, 0},
    {"https.client.ca", AT(https_client.ca), PATH, 0},
    {"https.client.enabled", AT(https_client_enabled), SWITCH, 0},
    {"https.client.insecure_skip_verify", AT(https_client_skip_verify), SWITCH, 0},
    {"tls.min_version", AT(tls_min_version), TEXT, 0},
    {"tls.max_version", AT(tls_max_version), TEXT, 0},
    {"tls.cipher_suites", AT(tls_cipher_suites), TEXT, 0},
};
static_assert(ARRAY_LEN(rows) * sizeof(struct setting) == sizeof(struct security_options), "every setting has its row");
static_assert(ARRAY_LEN(rows) <= SECURITY_SETTINGS_MAX, "and its line");

/* Sections of the other SeaweedFS programs that share the file.  They and their direct children are skipped.  Two entries are
 * single settings: [jwt.signing...] follows them in the usual file, and its key would land in their section if that line were
 * lost. */
static const char *const of_others[] = {
    "cors.allowed_origins.values", "filer.expose_directory_metadata.enabled", "jwt.filer_signing", "jwt.filer_signing.read",
    "admin", "admin.readonly", "s3.sse", "s3.sse.kek", "s3.trusted_proxies", "https.admin", "https.filer", "https.s3",
    "grpc.admin", "grpc.filer", "grpc.mount", "grpc.mq", "grpc.msg_agent", "grpc.msg_broker", "grpc.s3", "grpc.worker",
};

static struct setting *setting_of(struct security_settings *s, const struct row *r)
{
    return (void *)((char *)&s->options + r->offset);
}

void security_settings_init(struct security_settings *s)
{
    memset(s, 0, offsetof(struct security_settings, kept));
    s->strict = true;
    for (const struct row *r = rows; r < rows + ARRAY_LEN(rows); r++)
        *setting_of(s, r) = (struct setting){r->name, "", "", r->dflt};
}

__attribute__((format(printf, 2, 0)))
static void write_error(struct security_settings *s, const char *fmt, va_list ap)
{
    vsnprintf(s->error, sizeof s->error, fmt, ap);
    for (char *p = s->error; *p != '\0'; p++) /* a quoted name may contain control characters */
        if (ascii_is_control(*p))
            *p = '?';
}

int security_settings_fail(struct security_settings *s, const char *fmt, ...)
{
    va_list ap;

    va_start(ap, fmt);
    write_error(s, fmt, ap);
    va_end(ap);
    return -1;
}

int security_settings_warn(struct security_settings *s, const char *fmt, ...)
{
    va_list ap;

    va_start(ap, fmt);
    write_error(s, fmt, ap);
    va_end(ap);
    if (s->strict)
        return -1;
    security_notes_add(&s->notes, s->error);
    s->error[0] = '\0';
    return 0;
}

bool security_settings_have_relative_path(struct security_settings *s)
{
    for (const struct row *r = rows; r < rows + ARRAY_LEN(rows); r++)
        if (r->kind == PATH && setting_of(s, r)->text[0] != '\0' && setting_of(s, r)->text[0] != '/')
            return true;
    return false;
}

void security_settings_show(struct security_settings *s, setting_show_fn *show)
{
    for (const struct row *r = rows; r < rows + ARRAY_LEN(rows); r++) {
        const struct setting *v = setting_of(s, r);

        if (v->text[0] != '\0')
            show(r->name, r->kind == SECRET ? OPTION_HIDDEN : v->text, r->kind != SWITCH, v->where);
    }
}

/* ---- values ---- */

static const char *keep(struct security_settings *s, const char *text)
{
    size_t n = strlen(text) + 1;

    if (n > sizeof s->kept - s->kept_bytes)
        return NULL;
    s->kept_bytes += n;
    return memcpy(s->kept + s->kept_bytes - n, text, n);
}

static bool parse_switch(const char *value, uint64_t *out)
{
    static const char *const words[] = {"false", "true", "0", "1", "f", "t"};

    for (size_t i = 0; i < ARRAY_LEN(words); i++) {
        if (strcasecmp(value, words[i]) == 0) {
            *out = i % 2;
            return true;
        }
    }
    return false;
}

/* SeaweedFS drops a fraction. */
static bool parse_seconds(const char *value, uint64_t *out)
{
    size_t whole = strcspn(value, ".");
    const char *fraction = value + whole + (value[whole] == '.');

    return fraction[strspn(fraction, "0123456789")] == '\0' && bytes_u64(bytes_of(value, whole), out) && *out <= UINT32_MAX;
}

/* Detects PEM, PEM in base64 or cluster keys pasted in place of a file name, because messages would repeat it. */
static bool is_content_of_file(const char *value)
{
    size_t digits = strspn(value, "0123456789abcdefABCDEF,");

    return strstr(value, "-----BEGIN") != NULL || strchr(value, '\n') != NULL || strstr(value, "LS0tLS1CRUdJT") == value ||
           (digits >= PASTED_KEY_DIGITS_MIN && value[digits] == '\0');
}

static int store(struct security_settings *s, const struct row *r, const char *value, const char *where)
{
    uint64_t number = 0;

    if (value[0] == '\0')
        return 0;
    if (r->kind == PATH && is_content_of_file(value))
        return security_settings_fail(s, "%s: %s must be the path of a file, not its contents", where, r->name);
    if (r->kind == SECONDS && !parse_seconds(value, &number))
        return security_settings_warn(s, "%s: %s must be a number of seconds, or 0 for never", where, r->name);
    if (r->kind == SWITCH && !parse_switch(value, &number))
        return security_settings_warn(s, "%s: %s must be true or false", where, r->name);
    struct setting set = {r->name, keep(s, value), keep(s, where), (uint32_t)number};
    if (set.text == NULL || set.where == NULL)
        return security_settings_fail(s, "%s: the settings exceed %zu bytes in total", where, sizeof s->kept);
    *setting_of(s, r) = set;
    return 0;
}

/* ---- names ---- */

static bool is_within(const char *name, const char *section)
{
    size_t n = strlen(section);

    return strncasecmp(name, section, n) == 0 && name[n] == '.';
}

static bool is_of_others(const char *name)
{
    for (size_t i = 0; i < ARRAY_LEN(of_others); i++)
        if (strcasecmp(name, of_others[i]) == 0 ||
            (is_within(name, of_others[i]) && strrchr(name, '.') == name + strlen(of_others[i])))
            return true;
    return false;
}

static bool is_section(const char *name)
{
    for (size_t i = 0; i < ARRAY_LEN(rows); i++)
        if (is_within(rows[i].name, name))
            return true;
    for (size_t i = 0; i < ARRAY_LEN(of_others); i++)
        if (strcasecmp(name, of_others[i]) == 0 || is_within(of_others[i], name))
            return true;
    return false;
}

static int check_section(struct security_settings *s, const char *name, unsigned line)
{
    if (is_section(name))
        return 0;
    return security_settings_warn(s, "%s:%u: unknown section [%s]; see `man dfs.ini`", s->path, line, name);
}

/* The message omits the name, because a base64 key that ended up on a line of its own looks like one. */
static int warn_of_name(struct security_settings *s, const char *name, const char *where)
{
    const char *nearest = rows[0].name;

    for (size_t i = 1; i < ARRAY_LEN(rows); i++)
        if (name_distance(name, rows[i].name) < name_distance(name, nearest))
            nearest = rows[i].name;
    return security_settings_warn(s, "%s: unknown setting; did you mean %s?", where, nearest);
}

/* ---- sources ---- */

void security_settings_begin(struct security_settings *s, const char *path)
{
    s->path = path;
    s->secret_where = NULL;
    memset(s->seen, 0, sizeof s->seen);
}

int security_settings_set(struct security_settings *s, const char *name, const char *value, unsigned line)
{
    char where[PATH_MAX];
    size_t i = 0;

    settings_file_place(s->path, line, where);
    while (i < ARRAY_LEN(rows) && strcasecmp(name, rows[i].name) != 0)
        i++;
    if (i == ARRAY_LEN(rows))
        return is_of_others(name) || (value[0] == '\0' && is_section(name)) ? 0 : warn_of_name(s, name, where);
    if (s->seen[i] && line == 0)
        return security_settings_fail(s, "%s: %s is set twice", where, rows[i].name);
    if (s->seen[i])
        return security_settings_fail(s, "%s: %s is already set in line %u", where, rows[i].name, s->line_of[i]);
    s->seen[i] = true;
    s->line_of[i] = line;
    s->has_empty_watch_token |= value[0] == '\0' && setting_of(s, &rows[i]) == &s->options.watch_token;
    int rc = store(s, &rows[i], value, where);
    if (rows[i].kind == SECRET && value[0] != '\0')
        s->secret_where = setting_of(s, &rows[i])->where;
    return rc;
}

static const char *on_entry(void *arg, const char *name, const char *value, unsigned line)
{
    struct security_settings *s = arg;
    int rc = value != NULL ? security_settings_set(s, name, value, line) : check_section(s, name, line);

    return rc != 0 ? s->error : NULL;
}

int security_settings_from_toml(struct security_settings *s, struct bytes text)
{
    unsigned line;
    const char *wrong = toml_parse(text, &line, on_entry, s);

    if (wrong == NULL)
        return 0;
    return wrong == s->error ? -1 : security_settings_fail(s, "%s:%u: %s", s->path, line, wrong);
}

int security_settings_from_file(struct security_settings *s, const char *path)
{
    security_settings_begin(s, path);
    return settings_file_read(path, on_entry, s, s->error);
}

static int read_variables(struct security_settings *s, const char *prefix)
{
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct variable_name name = settings_variable_name(prefix, rows[i].name);
        const char *value = getenv(name.text);

        if (value != NULL && store(s, &rows[i], value, name.text) != 0)
            return -1;
    }
    return 0;
}

int security_settings_from_environment(struct security_settings *s)
{
    return read_variables(s, "DFS_") != 0 ? -1 : read_variables(s, "WEED_");
}

const char *security_setting_name(size_t i)
{
    return i < ARRAY_LEN(rows) ? rows[i].name : NULL;
}
