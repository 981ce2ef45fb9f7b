/* An empty file beside a volume's .dat says that a verification outside of a server has found the volume damaged.  A mirror repairs
 * such a volume.  A promotion leaves the mark, and the new server's scrub takes it over. */
#ifndef DFS_VOLUME_ENGINE_DAMAGE_MARK_H
#define DFS_VOLUME_ENGINE_DAMAGE_MARK_H

#define DAMAGE_MARK_SUFFIX ".damaged"

#endif
