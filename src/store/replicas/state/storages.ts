import type { Span } from '../../../common/base/descriptor.js'
import { intersection } from '../../../common/base/span.js'
import type { Checkpoint } from '../../storage/types.js'

/** Restricts a list of storages to `span`. A split uses this to give each range its own list without moving data. */
export function clipStorages(storages: Checkpoint['storages'], span: Span): Checkpoint['storages'] {
  return storages.flatMap(({ span: own, storage }) => {
    const both = intersection(own, span)
    return both === null ? [] : [{ storage, span: both }]
  })
}
