/* Names of files in a data folder: "7.dat", "photos_7.dat".  Pure; any thread. */
#ifndef DFS_VOLUME_ENGINE_LOCATION_LOCATION_NAMES_H
#define DFS_VOLUME_ENGINE_LOCATION_LOCATION_NAMES_H

#include <stdint.h>

#include "needle/bytes.h"

/* "photos_7" -> collection "photos", id 7 (split at the last "_"); "7" -> "", 7.  Any name that SeaweedFS takes for a
 * collection, as its bytes are.  Of ids only the spelling that we would write ourselves counts: no leading zeros.  DFS_EINVAL. */
int volume_base_parse(struct bytes base, struct bytes *collection, uint32_t *id);

/* The id in the name of any file that belongs to a volume, ours or one of SeaweedFS, whatever stands in front of it: "3.ec00",
 * "photos_3.vif", "003.dat".  *suffix is what stands behind.  0: it is no such name. */
uint32_t volume_name_id(struct bytes name, struct bytes *suffix);

/* Whether name ends in suffix; *base is what stands in front. */
bool name_strip_suffix(struct bytes name, const char *suffix, struct bytes *base);

#endif
