import type { Span } from '../../../../common/base/descriptor.js'
import { intersection } from '../../../../common/base/span.js'
import type { Checkpoint } from '../../../storage/types.js'

/**
 * Restricts a replica's `storages` to `span`. The list says under which storage id (a node-local LevelDB key prefix)
 * each part of the replica's keys is stored.
 *
 * This is how a split avoids moving data: splitting [a, z) under id 7 at m gives [a, m) and [m, z), both under id 7.
 */
export function clipStorages(storages: Checkpoint['storages'], span: Span): Checkpoint['storages'] {
  return storages.flatMap(({ span: own, storage }) => {
    const both = intersection(own, span)
    return both === null ? [] : [{ storage, span: both }]
  })
}
