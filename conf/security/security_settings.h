/* The names of the security settings, and one set of their values.  They are not options, because ps shows the command line.
 * Main thread. */
#ifndef DFS_CONF_SECURITY_SECURITY_SETTINGS_H
#define DFS_CONF_SECURITY_SECURITY_SETTINGS_H

#include <stddef.h>

#include "conf/settings_file.h"
#include "needle/bytes.h"
#include "net/auth/security_notes.h"
#include "net/auth/security_options.h"

#define SECURITY_SETTINGS_MAX 64u
#define SIGNING_KEY_MIN_BYTES 16u

struct security_settings {
    struct security_options options;
    bool strict; /* warnings are errors; true after security_settings_init() */
    bool has_empty_watch_token; /* in the file, as after the copy of a token has failed */
    struct security_notes notes;
    const char *secret_where;       /* of a signing key in the file that was read last; NULL: none */
    char error[SETTINGS_ERROR_MAX]; /* after -1: one line with the location, never a value */

    /* private */
    const char *path;
    bool seen[SECURITY_SETTINGS_MAX]; /* in that file */
    unsigned line_of[SECURITY_SETTINGS_MAX];
    size_t kept_bytes;
    char kept[64 * 1024];
};

/* Sets the defaults.  Apply the sources in order of rising precedence; an empty value changes nothing. */
void security_settings_init(struct security_settings *s);

/* Starts a file; path is borrowed.  Then add its settings one by one, or as a whole TOML text.  0 or -1. */
void security_settings_begin(struct security_settings *s, const char *path);
int security_settings_set(struct security_settings *s, const char *name, const char *value, unsigned line);
int security_settings_from_toml(struct security_settings *s, struct bytes text);
/* Begins and reads a whole file of any format; blocks on the disk.  0 or -1. */
int security_settings_from_file(struct security_settings *s, const char *path);

/* DFS_JWT_SIGNING_KEY and then WEED_JWT_SIGNING_KEY for jwt.signing.key, and so on.  0 or -1. */
int security_settings_from_environment(struct security_settings *s);

/* Whether a setting names a file by a relative path. */
bool security_settings_have_relative_path(struct security_settings *s);

/* The names of all settings, from 0 on; NULL after the last.  Static. */
const char *security_setting_name(size_t i);

/* Calls show() for each setting that was given, with signing keys hidden.  live: a change needs no restart. */
typedef void setting_show_fn(const char *name, const char *value, bool live, const char *from);
void security_settings_show(struct security_settings *s, setting_show_fn *show);

/* Writes s->error; returns -1. */
int security_settings_fail(struct security_settings *s, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* For a weakness that SeaweedFS tolerates: adds to s->notes and returns 0, or fails if s->strict. */
int security_settings_warn(struct security_settings *s, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

#endif
