/* Parses ids, sizes, content sources and the parameters of classes. */
#include "cli/csi/volume_spec.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli/csi/access.h"
#include "cli/csi/block/disk_id.h"
#include "conf/size.h"
#include "gateway/fs/base/claim_limit.h"
#include "gateway/tools/fs/unfinished_clone.h"
#include "needle/check.h"
#include "net/text/ascii.h"

#define ID_MAX              128u /* the specification's limit for a string */
#define PIN_ID_OVERHEAD     (sizeof "@claim=+18446744073709551615" - 1)
#define LIMITED_STEM_BYTES  48u /* the id may then exceed ID_MAX only with a long name of the file system */
#define NAME_HASH_BYTES     20u
#define DEFAULT_FILE_SYSTEM "kubernetes"
#define DEFAULT_MODE        0755u

struct volume_id volume_id_of_pin(const char *file_system, const struct fs_pin *pin)
{
    struct volume_id id;

    snprintf(id.text, sizeof id.text, "%s@%s", file_system, fs_pin_format(pin).text);
    return id;
}

static bool is_pin_id(const struct pin_source *parsed, enum fs_pin_kind kind)
{
    return parsed->has_pin && parsed->pin.kind == kind && parsed->directory[0] == '\0';
}

bool volume_spec_from_pin_id(const char *id, enum fs_pin_kind kind, struct volume_spec *out)
{
    struct pin_source parsed;

    if (!pin_source_parse(id, &parsed) || !is_pin_id(&parsed, kind))
        return false;
    *out = (struct volume_spec){.is_pin = true, .pin = parsed.pin};
    memcpy(out->file_system, parsed.file_system, sizeof out->file_system);
    memcpy(out->id, parsed.text, sizeof out->id);
    return true;
}

enum grpc_status volume_spec_from_id(struct csi_call *call, const char *id, struct volume_spec *out)
{
    size_t slash = strcspn(id, "/");

    *out = (struct volume_spec){0};
    if (id[0] == '\0')
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "the volume id is missing");
    if (volume_spec_from_pin_id(id, FS_PIN_CLAIM, out))
        return GRPC_OK;
    if (id[slash] == '/' && slash <= FS_SYSTEM_NAME_MAX)
        memcpy(out->file_system, id, slash);
    if (!fs_is_valid_name(out->file_system) || !fs_is_valid_subvolume_name(id + slash + 1))
        return csi_fail(call, GRPC_NOT_FOUND, "the volume id '%.200s' does not name a subvolume", id);
    snprintf(out->subvolume, sizeof out->subvolume, "%s", id + slash + 1);
    snprintf(out->id, sizeof out->id, "%s", id);
    return GRPC_OK;
}

enum grpc_status volume_spec_set_size(struct csi_call *call, const Csi__CapacityRange *range, struct volume_spec *spec)
{
    int64_t required = range != NULL ? range->required_bytes : 0;
    int64_t limit = range != NULL ? range->limit_bytes : 0;

    if (required < 0 || (limit != 0 && limit < required))
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "the required size is negative, or above the limit");
    spec->required_bytes = (uint64_t)required;
    spec->limit_bytes = limit != 0 ? (uint64_t)limit : UINT64_MAX;
    spec->quota_bytes = (uint64_t)(required != 0 ? required : limit);
    return GRPC_OK;
}

static bool parse_mode(const char *text, uint32_t *out)
{
    size_t digits = strspn(text, "01234567");

    *out = (uint32_t)strtoul(text, NULL, 8);
    return (digits == 3 || digits == 4) && text[digits] == '\0';
}

static bool is_reserved(const char *key)
{
    return strncmp(key, CSI_RESERVED_PREFIX, strlen(CSI_RESERVED_PREFIX)) == 0;
}

enum grpc_status volume_spec_reject_value(struct csi_call *call, const char *key, const char *value)
{
    return csi_fail(call, GRPC_INVALID_ARGUMENT, "the parameter %s cannot be '%.100s'; see `man dfs-csi`", key, value);
}

enum grpc_status volume_spec_apply_common(struct csi_call *call, const char *key, const char *value, const char *known,
                                          struct volume_spec *spec)
{
    bool is_valid = true;

    if (strcmp(key, "rate") == 0) {
        is_valid = size_parse_bytes(value, &spec->rate_bytes) && spec->rate_bytes <= INT64_MAX;
    } else if (strcmp(key, "iops") == 0) {
        is_valid = bytes_u64(bytes_str(value), &spec->iops) && spec->iops <= UINT32_MAX;
    } else if (strcmp(key, "collection") == 0) {
        is_valid = strlen(value) < sizeof spec->collection;
        snprintf(spec->collection, sizeof spec->collection, "%s", value);
    } else if (!is_reserved(key)) {
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "unknown parameter '%.100s'; there are %s, rate and iops", key, known);
    }
    return is_valid ? GRPC_OK : volume_spec_reject_value(call, key, value);
}

static enum grpc_status apply_parameter(struct csi_call *call, const char *key, const char *value, struct volume_spec *spec)
{
    bool is_valid;

    if (strcmp(key, "fileSystem") == 0) {
        is_valid = fs_is_valid_name(value);
        snprintf(spec->file_system, sizeof spec->file_system, "%s", value);
    } else if (strcmp(key, "files") == 0) {
        is_valid = bytes_u64(bytes_str(value), &spec->quota_files);
    } else if (strcmp(key, "mode") == 0) {
        is_valid = parse_mode(value, &spec->mode);
    } else {
        return volume_spec_apply_common(call, key, value, "collection, fileSystem, files, mode", spec);
    }
    return is_valid ? GRPC_OK : volume_spec_reject_value(call, key, value);
}

/* The name is NAMESPACE.CLAIM.VOLUME, so that the subvolume of a deleted claim can be found.  The last part makes it unique, and is
 * replaced by its hash if it cannot be used.  The others are cut to fit. */
static void choose_name(const Csi__CreateRequest *request, struct volume_spec *spec)
{
    const char *space = csi_map_get(request->parameters, request->n_parameters, CSI_NAMESPACE_PARAMETER);
    const char *claim = csi_map_get(request->parameters, request->n_parameters, CSI_CLAIM_PARAMETER);
    const char *unique = request->name;
    size_t room = ID_MAX - strlen(spec->file_system) - 1;
    char hex[2 * NAME_HASH_BYTES + 1];
    char *name = spec->subvolume;

    if (!fs_is_valid_subvolume_name(unique) || strlen(unique) >= room) {
        unsigned char hash[crypto_hash_sha256_BYTES];

        crypto_hash_sha256(hash, (const unsigned char *)unique, strlen(unique));
        unique = sodium_bin2hex(hex, sizeof hex, hash, NAME_HASH_BYTES);
    }
    snprintf(name, room - strlen(unique), "%s.%s", space, claim);
    size_t used = fs_is_valid_subvolume_name(name) ? strlen(name) : 0;
    snprintf(name + used, sizeof spec->subvolume - used, "%s%s", used != 0 ? "." : "", unique);
    CHECK(fs_is_valid_subvolume_name(name) && strlen(name) <= room);
}

struct fs_pin volume_pin_of(const char *file_system, enum fs_pin_kind kind, const char *name)
{
    struct fs_pin pin = {.kind = kind};

    pin_derive_name(&pin, name, ID_MAX - PIN_ID_OVERHEAD - strlen(file_system));
    return pin;
}

struct fs_pin volume_limited_stem(const struct volume_spec *spec)
{
    struct fs_pin pin = {.kind = FS_PIN_CLAIM};

    static_assert(LIMITED_STEM_BYTES + CLAIM_LIMIT_BYTES_MAX <= FS_PIN_NAME_MAX, "the limit fits");
    pin_derive_name(&pin, spec->subvolume, LIMITED_STEM_BYTES);
    return pin;
}

static enum grpc_status parse_source(struct csi_call *call, const Csi__ContentSource *content, struct volume_spec *spec)
{
    const Csi__Reference *named = content->snapshot != NULL ? content->snapshot : content->volume;

    if (named == NULL || named->id[0] == '\0')
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "the content source names neither a snapshot nor a volume");
    if (disk_id_has_scheme(named->id))
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "'%.200s' needs a class with the parameter `disks`", named->id);
    spec->has_source = pin_source_parse(named->id, &spec->source);
    if (content->snapshot != NULL && !(spec->has_source && is_pin_id(&spec->source, FS_PIN_SNAPSHOT)))
        return csi_fail(call, GRPC_NOT_FOUND, "'%.200s' is not the id of a snapshot", named->id);
    if (!spec->has_source) {
        bool is_directory = strchr(named->id, '/') != NULL || strcmp(named->id, spec->file_system) == 0;

        return csi_fail(call, is_directory ? GRPC_INVALID_ARGUMENT : GRPC_NOT_FOUND, "'%.200s' is not a subvolume", named->id);
    }
    if (strcmp(spec->source.file_system, spec->file_system) != 0)
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "'%s' needs a class with the fileSystem '%s'", named->id,
                        spec->source.file_system);
    return GRPC_OK;
}

/* A volume with a source is a read-only claim if none of its access modes allows writes. */
static enum grpc_status parse_content(struct csi_call *call, const Csi__CreateRequest *request, struct volume_spec *spec)
{
    bool is_read_only;
    enum grpc_status status =
        csi_access_check_all(call, csi_access_parse, request->volume_capabilities, request->n_volume_capabilities, &is_read_only);

    if (status != GRPC_OK || request->volume_content_source == NULL)
        return status;
    spec->is_pin = is_read_only;
    return parse_source(call, request->volume_content_source, spec);
}

enum grpc_status volume_spec_from_request(struct csi_call *call, const Csi__CreateRequest *request, struct volume_spec *out)
{
    *out = (struct volume_spec){.file_system = DEFAULT_FILE_SYSTEM, .mode = DEFAULT_MODE};
    for (size_t i = 0; i < request->n_parameters; i++) {
        enum grpc_status status = apply_parameter(call, request->parameters[i]->key, request->parameters[i]->value, out);

        if (status != GRPC_OK)
            return status;
    }
    choose_name(request, out);
    out->pin = volume_pin_of(out->file_system, FS_PIN_CLAIM, out->subvolume);
    snprintf(out->id, sizeof out->id, "%s/%s", out->file_system, out->subvolume);
    enum grpc_status status = volume_spec_set_size(call, request->capacity_range, out);

    if (status != GRPC_OK)
        return status;
    return parse_content(call, request, out);
}

enum grpc_status volume_spec_check_snapshot_request(struct csi_call *call, const Csi__SnapshotRequest *request)
{
    if (request->name[0] == '\0')
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "the name is missing");
    for (size_t i = 0; i < request->n_parameters; i++)
        if (!is_reserved(request->parameters[i]->key))
            return csi_fail(call, GRPC_INVALID_ARGUMENT, "unknown parameter '%.100s'; a snapshot class has none",
                            request->parameters[i]->key);
    return GRPC_OK;
}

enum grpc_status volume_spec_from_snapshot_request(struct csi_call *call, const Csi__SnapshotRequest *request,
                                                   struct volume_spec *out)
{
    *out = (struct volume_spec){.has_source = true};
    if (!pin_source_parse(request->source_volume_id, &out->source) || out->source.has_pin)
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "the source '%.200s' is not a writable subvolume", request->source_volume_id);
    memcpy(out->file_system, out->source.file_system, sizeof out->file_system);
    out->is_pin = true;
    out->pin = volume_pin_of(out->file_system, FS_PIN_SNAPSHOT, request->name);
    memcpy(out->id, volume_id_of_pin(out->file_system, &out->pin).text, sizeof out->id);
    return GRPC_OK;
}
