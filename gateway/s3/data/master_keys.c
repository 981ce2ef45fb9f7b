/* Parses the key file into guarded memory. */
#include "gateway/s3/data/master_keys.h"

#include <sodium.h>
#include <sys/stat.h>

#include "needle/err.h"
#include "net/sys/log.h"
#include "net/sys/text_file.h"
#include "net/text/ascii.h"

#define FILE_BYTES_MAX 16384u

/* Returns NULL, or what is wrong with the line. */
static const char *add_line(struct master_keys *k, struct bytes line)
{
    static const char id_text[] = "dfs s3 key id";
    uint8_t mac[crypto_auth_hmacsha256_BYTES];

    line = text_trim(line);
    if (line.n == 0 || line.p[0] == '#')
        return NULL;
    if (k->count == MASTER_KEYS_MAX)
        return "the file has more than 100 keys";

    struct master_key *key = &k->keys[k->count++];
    if (line.n != 2 * sizeof key->bytes || sodium_hex2bin(key->bytes, sizeof key->bytes, line.p, line.n, NULL, NULL, NULL) != 0)
        return "a key must have 64 hex digits, as written by `openssl rand -hex 32`";
    crypto_auth_hmacsha256(mac, (const uint8_t *)id_text, sizeof id_text - 1, key->bytes);
    memcpy(key->id, mac, sizeof key->id);
    return NULL;
}

static int parse(struct master_keys *k, const char *path, struct bytes text)
{
    struct bytes line;

    for (unsigned number = 1; bytes_split(&text, '\n', &line); number++) {
        const char *wrong = add_line(k, line);

        if (wrong != NULL) {
            log_error("cannot use the S3 key file '%s', line %u: %s", path, number, wrong);
            return DFS_EINVAL;
        }
    }
    if (k->count == 0)
        log_error("the S3 key file '%s' contains no key", path);
    return k->count != 0 ? 0 : DFS_EINVAL;
}

int master_keys_read(struct master_keys *k, const char *path)
{
    struct text_file file;
    struct stat st;
    int rc = DFS_EINVAL;

    if (text_file_read(path, TEXT_REGULAR_FILE, FILE_BYTES_MAX, &file) != 0) {
        log_error("the S3 key file: %s", file.error);
    } else if ((k->keys = sodium_allocarray(MASTER_KEYS_MAX, sizeof *k->keys)) == NULL) {
        log_error("cannot read the S3 key file '%s': out of memory", path);
        rc = DFS_ENOMEM;
    } else {
        rc = parse(k, path, text_file_bytes(&file));
    }
    if (rc == 0 && stat(path, &st) == 0 && (st.st_mode & S_IRWXO) != 0)
        log_warning("other users have access to the S3 key file: chmod 600 %s", path);
    text_file_release(&file);
    return rc;
}

void master_keys_release(struct master_keys *k)
{
    sodium_free(k->keys);
    *k = (struct master_keys){0};
}

const struct master_key *master_keys_find(const struct master_keys *k, struct bytes id)
{
    for (uint32_t i = 0; i < k->count; i++)
        if (bytes_eq(id, bytes_of(k->keys[i].id, sizeof k->keys[i].id)))
            return &k->keys[i];
    return NULL;
}
