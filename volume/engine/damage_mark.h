/* Names the damage mark: an empty file beside a volume's .dat, which says that a verification outside of a server found the volume
 * damaged.  A mirror repairs such a volume.  If the mirror is promoted to a server first, the mark stays, and the scrub of the new
 * server takes it over. */
#ifndef DFS_VOLUME_ENGINE_DAMAGE_MARK_H
#define DFS_VOLUME_ENGINE_DAMAGE_MARK_H

#define DAMAGE_MARK_SUFFIX ".damaged"

#endif
