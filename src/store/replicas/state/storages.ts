import type { Span } from '../../../common/base/descriptor.js'
import { intersection } from '../../../common/range/span.js'
import type { Checkpoint } from '../../storage/types.js'

/** The part of a replica's storages within `span`. With it a split gives each half its own list, without moving data. */
export function clipStorages(storages: Checkpoint['storages'], span: Span): Checkpoint['storages'] {
  return storages.flatMap(({ span: own, storage }) => {
    const both = intersection(own, span)
    return both === null ? [] : [{ storage, span: both }]
  })
}
