/* Names the damage mark: an empty file beside a volume's data file, which says that a verification outside of a server found the
 * volume damaged.  A *mirror*, which is a continuous backup, repairs such a volume.  If the mirror's directory becomes that of a
 * volume server first, the mark stays, and tells that server's background verification (the scrub) of the damage. */
#ifndef DFS_VOLUME_ENGINE_DAMAGE_MARK_H
#define DFS_VOLUME_ENGINE_DAMAGE_MARK_H

#define DAMAGE_MARK_SUFFIX ".damaged"

#endif
