/* The names of the settings of security, and one reading of their values.  They are no options: a command line is shown by ps.
 * Main thread. */
#ifndef DFS_CONF_SECURITY_SECURITY_SETTINGS_H
#define DFS_CONF_SECURITY_SECURITY_SETTINGS_H

#include <stdbool.h>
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
    struct security_notes notes;
    const char *secret_where;       /* of a signing key in the file that was read last; NULL: none */
    char error[SETTINGS_ERROR_MAX]; /* after a call that returned -1: one line with the place, and with no value */

    /* private */
    const char *path;
    bool seen[SECURITY_SETTINGS_MAX]; /* in that file */
    unsigned line_of[SECURITY_SETTINGS_MAX];
    size_t kept_bytes;
    char kept[64 * 1024];
};

/* The defaults.  Sources follow from the weakest to the strongest; an empty value changes nothing. */
void security_settings_init(struct security_settings *s);

/* A file begins; path is borrowed.  Its settings come one by one, or as a whole text of TOML.  0 or -1. */
void security_settings_begin(struct security_settings *s, const char *path);
int security_settings_set(struct security_settings *s, const char *name, const char *value, unsigned line);
int security_settings_from_toml(struct security_settings *s, struct bytes text);
/* Begins and reads a whole file of any format; blocks on the disk.  0 or -1. */
int security_settings_from_file(struct security_settings *s, const char *path);

/* WEED_JWT_SIGNING_KEY for jwt.signing.key, and so on.  0 or -1. */
int security_settings_from_environment(struct security_settings *s);

/* Calls show() for each setting that was given, with no signing key as its value.  live: a change needs no restart. */
typedef void setting_show_fn(const char *name, const char *value, bool live, const char *from);
void security_settings_show(struct security_settings *s, setting_show_fn *show);

/* Writes s->error; returns -1. */
int security_settings_fail(struct security_settings *s, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* For what SeaweedFS runs with: adds to s->notes and returns 0, or refuses if s->strict. */
int security_settings_warn(struct security_settings *s, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

#endif
