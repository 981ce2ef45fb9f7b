#include "conf/key_file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sodium.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "conf/option.h"
#include "conf/settings_file.h"
#include "needle/err.h"
#include "net/sys/rand.h"
#include "net/text/ascii.h"
#include "net/text/json_print.h"

#define FILE_BYTES_MAX 4096u
#define KEY_DIGITS (2 * KEYRING_KEY_BYTES)

__attribute__((format(printf, 2, 3)))
static int fail(char why[KEY_FILE_WHY_MAX], const char *fmt, ...)
{
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(why, KEY_FILE_WHY_MAX, fmt, ap);
    va_end(ap);
    return DFS_EINVAL;
}

/* ---- reading ---- */

/* Returns NULL, or what is wrong with the line. */
static const char *take_line(struct bytes line, struct keyring *k)
{
    while (line.n > 0 && line.p[line.n - 1] == '\r')
        line.n--;
    line = bytes_trim(line);
    if (line.n == 0 || line.p[0] == '#')
        return NULL;
    if (k->count == KEYRING_KEYS_MAX)
        return "too many keys: the file may hold only the new key and the old key";
    if (line.n < KEY_DIGITS)
        return "the key is too short: it must have 64 hex digits, as written by `dfs key new`";
    if (sodium_hex2bin(k->keys[k->count++], KEYRING_KEY_BYTES, line.p, line.n, NULL, NULL, NULL) != 0)
        return "this is not a key: it must have 64 hex digits, as written by `dfs key new`";
    return NULL;
}

static int parse(const char *path, struct bytes text, struct keyring *out, char why[KEY_FILE_WHY_MAX])
{
    for (size_t at = 0, number = 1; at < text.n; number++) {
        const char *end = memchr(text.p + at, '\n', text.n - at);
        size_t n = (end != NULL ? (size_t)(end - text.p) : text.n) - at;
        const char *wrong = take_line(bytes_of(text.p + at, n), out);

        if (wrong != NULL)
            return fail(why, "%s:%zu: %s", path, number, wrong);
        at += n + 1;
    }
    return out->count != 0 ? 0 : fail(why, "%s:1: the file contains no key", path);
}

int key_list_parse(const char *text, struct keyring *out, char why[KEY_FILE_WHY_MAX])
{
    bool is_valid = true;

    out->count = 0;
    for (struct bytes rest = bytes_str(text), key; is_valid && bytes_split(&rest, ',', &key);)
        is_valid = take_line(key, out) == NULL;
    if (is_valid && out->count != 0)
        return 0;
    return fail(why, "the cluster key must have 64 hex digits, such as the output of `openssl rand -hex 32`; during a rotation, "
                     "give the new key, a comma and the old key");
}

int key_file_load(const char *path, size_t max, struct text_file *out, char why[KEY_FILE_WHY_MAX])
{
    return text_file_read(path, TEXT_REGULAR_FILE, max, out) == 0 ? 0 : fail(why, "the key file: %s", out->error);
}

int key_file_read(const char *path, struct keyring *out, char why[KEY_FILE_WHY_MAX])
{
    struct text_file file;
    int rc = key_file_load(path, FILE_BYTES_MAX, &file, why);

    out->count = 0;
    if (rc == 0)
        rc = parse(path, text_file_bytes(&file), out, why);
    text_file_release(&file);
    return rc;
}

bool key_file_is_private(const char *path, char why[KEY_FILE_WHY_MAX])
{
    struct stat st;

    if (stat(path, &st) != 0 || (st.st_mode & (S_IRWXG | S_IRWXO)) == 0)
        return true;
    fail(why, "other users have access to the key file (mode %04o): chmod 600 %s, or mount it with that mode",
         st.st_mode & ALLPERMS, path);
    return false;
}

/* ---- dfs key ---- */

int key_file_write(const char *path, const char *text, bool replace, char why[KEY_FILE_WHY_MAX])
{
    char temporary[PATH_MAX + 8], target[PATH_MAX];
    struct stat old;

    if (replace && realpath(path, target) != NULL) /* a symbolic link stays, and its target is replaced */
        path = target;
    snprintf(temporary, sizeof temporary, "%s.XXXXXX", path);
    int fd = mkostemp(temporary, O_CLOEXEC);
    if (fd == -1)
        return fail(why, "cannot write '%s': %m", path);
    bool good = dprintf(fd, "%s", text) >= 0 && fsync(fd) == 0;
    if (replace)
        good = good && stat(path, &old) == 0 && fchown(fd, old.st_uid, (gid_t)-1) == 0 && rename(temporary, path) == 0;
    else
        good = good && link(temporary, path) == 0;
    int rc = good ? 0 : fail(why, "cannot write '%s': %m", path);
    unlink(temporary);
    close(fd);
    return rc;
}

int key_file_check_new(const char *path, char why[KEY_FILE_WHY_MAX])
{
    char temporary[PATH_MAX + 8], linked[PATH_MAX + 16];
    struct stat existing;

    if (lstat(path, &existing) == 0)
        return fail(why, "cannot write '%s': %s", path, strerror(EEXIST));
    snprintf(temporary, sizeof temporary, "%s.XXXXXX", path);
    int fd = mkostemp(temporary, O_CLOEXEC);
    if (fd == -1)
        return fail(why, "cannot write '%s': %m", path);
    snprintf(linked, sizeof linked, "%s~", temporary);
    int rc = link(temporary, linked) == 0 ? 0 : fail(why, "cannot write '%s': %m", path);
    if (rc == 0)
        unlink(linked);
    unlink(temporary);
    close(fd);
    return rc;
}

static int write_keys(const char *path, const struct keyring *k, bool replace, char why[KEY_FILE_WHY_MAX])
{
    char text[KEYRING_KEYS_MAX * (KEY_DIGITS + 1) + 1] = "", *line = text;

    for (uint32_t i = 0; i < k->count; i++, line += KEY_DIGITS + 1) {
        sodium_bin2hex(line, KEY_DIGITS + 1, k->keys[i], KEYRING_KEY_BYTES);
        line[KEY_DIGITS] = '\n';
    }
    return key_file_write(path, text, replace, why);
}

static const char *random_digits(char out[KEY_DIGITS + 1])
{
    uint8_t key[KEYRING_KEY_BYTES];

    rand_bytes(key, sizeof key);
    return sodium_bin2hex(out, KEY_DIGITS + 1, key, sizeof key);
}

/* Writes a security.toml next to the key file.  An existing one belongs to the operator, and is not changed. */
static int write_settings(FILE *remarks, const char *key_path, char why[KEY_FILE_WHY_MAX])
{
    char whole[PATH_MAX], directory[PATH_MAX], other[PATH_MAX], path[PATH_MAX + 16];
    char text[PATH_MAX + 512], keys[2][KEY_DIGITS + 1];

    if (realpath(key_path, whole) == NULL || strpbrk(whole, "\"\\\n") != NULL)
        return fail(why, "cannot write the path of '%s' to security.toml: set cluster.key_file by hand", key_path);
    snprintf(directory, sizeof directory, "%.*s", (int)(strrchr(whole, '/') - whole), whole);
    snprintf(path, sizeof path, "%s/security.toml", directory);
    bool has_other = settings_file_has_other_format(directory, "security", other);
    if (has_other || access(path, F_OK) == 0) {
        fprintf(remarks,
                "%s was not changed; add these lines to it, and a key under [jwt.signing] to enable tokens:\n\n"
                "[cluster]\nkey_file = \"%s\"\n\n",
                has_other ? other : path, whole);
        return 0;
    }
    snprintf(text, sizeof text,
             "[cluster]\nkey_file = \"%s\"\n\n[jwt.signing]\nkey = \"%s\"\n\n# Without this section, anyone who knows the id of a "
             "file can read it.\n[jwt.signing.read]\nkey = \"%s\"\n",
             whole, random_digits(keys[0]), random_digits(keys[1]));
    int rc = key_file_write(path, text, false, why);
    if (rc == 0)
        fprintf(remarks, "wrote %s, with signing keys for write and read tokens\n", path);
    return rc;
}

static int create_key_file(FILE *remarks, const char *path, char why[KEY_FILE_WHY_MAX])
{
    struct keyring k = {.count = 1};

    if (access(path, F_OK) == 0)
        return fail(why, "'%s' already exists; `dfs key add` starts a key rotation", path);
    rand_bytes(k.keys[0], KEYRING_KEY_BYTES);
    int rc = write_keys(path, &k, false, why);
    if (rc != 0)
        return rc;
    fprintf(remarks, "wrote %s, the cluster key\n", path);
    rc = write_settings(remarks, path, why);
    if (rc == 0)
        fprintf(remarks,
                "Copy both files to the same path on every server, then restart the servers.\n"
                "For a cluster that is in use, follow \"Turning keys on without downtime\" in `man dfs-security` instead.\n");
    return rc;
}

static int rotate(FILE *remarks, const char *path, bool add, char why[KEY_FILE_WHY_MAX])
{
    struct keyring k = {0};
    int rc = key_file_read(path, &k, why);

    if (rc != 0)
        return rc;
    if (!key_file_is_private(path, why)) /* the new file has mode 0600, which could lock the daemon out */
        return DFS_EINVAL;
    if (add && k.count == KEYRING_KEYS_MAX)
        return fail(why, "'%s' already has two keys; `dfs key drop` completes that rotation", path);
    if (!add && k.count == 1)
        return fail(why, "'%s' has only one key; `dfs key add` starts a key rotation", path);
    if (add) {
        memcpy(k.keys[1], k.keys[0], KEYRING_KEY_BYTES);
        rand_bytes(k.keys[0], KEYRING_KEY_BYTES);
    }
    k.count = add ? 2 : 1;
    rc = write_keys(path, &k, true, why);
    if (rc == 0)
        fprintf(remarks, "%s now has %s. Copy it to every machine that has it, where dfs takes it within seconds.%s\n", path,
                add ? "a new key and the old one" : "only the new key",
                add ? " When the status of every server shows \"ClusterKeys\":2, run `dfs key drop`." : "");
    return rc;
}

static void print_as_json(const char *path, uint32_t key_count)
{
    struct jsonw w;

    jsonw_init(&w, true);
    jsonw_object(&w);
    jsonw_put_str(&w, "KeyFile", path);
    jsonw_put_u64(&w, "Keys", key_count);
    jsonw_object_end(&w);
    json_print(&w);
}

int key_command(const char *path, bool as_json, int argc, char **argv)
{
    FILE *remarks = as_json ? stderr : stdout;
    const char *verb = argc == 1 ? argv[0] : "";
    bool fresh = command_is_verb(verb, "new"), add = strcmp(verb, "add") == 0;
    char why[KEY_FILE_WHY_MAX] = "no source of randomness";

    if (!fresh && !add && strcmp(verb, "drop") != 0) {
        fprintf(stderr, "dfs key: expected new, add or drop\n");
        return 2;
    }
    int rc = rand_init();

    if (rc == 0)
        rc = fresh ? create_key_file(remarks, path, why) : rotate(remarks, path, add, why);
    if (rc == 0 && as_json)
        print_as_json(path, add ? 2 : 1);
    if (rc == 0)
        return 0;
    fprintf(stderr, "dfs key: %s\n", why);
    return 1;
}
