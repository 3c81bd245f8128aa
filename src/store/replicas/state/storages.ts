import type { Span } from '../../../common/base/descriptor.js'
import { intersection } from '../../../common/base/span.js'
import type { Checkpoint } from '../../storage/types.js'

/**
 * Restricts a list of storages to `span`. A split uses this to give each range its own list without moving data.
 *
 * A replica's `storages` say under which storage id (a node-local LevelDB key prefix) each part of its span is stored.
 */
export function clipStorages(storages: Checkpoint['storages'], span: Span): Checkpoint['storages'] {
  return storages.flatMap(({ span: own, storage }) => {
    const both = intersection(own, span)
    return both === null ? [] : [{ storage, span: both }]
  })
}
