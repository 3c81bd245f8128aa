import type { Version } from '../../common/base/ids.js'
import type { ChangesReplyBody } from '../../common/protocol/changes.js'
import type { ChangesBody } from '../calls/call.js'
import type { SegmentPage } from './merger.js'

/** One reply to a poll. `rotation` selects the replica that sent it. */
export type PolledPage = SegmentPage & Pick<ChangesReplyBody, 'resumeKey'> & { readonly rotation: number }

/** Polls a range, and also fetches the changes that its reply had no room for. A watcher cannot resume within a version. */
export async function pollCompletePage(
  poll: (body: ChangesBody) => Promise<PolledPage>,
  body: ChangesBody,
): Promise<PolledPage> {
  const page = await poll(body)
  if (page.resumeKey === null) return page
  const { end, history, rotation } = page
  const { version } = page.changes.at(-1)!
  const after = (version - 1) as Version
  let { changes } = page
  for (let start = page.resumeKey; start < end;) {
    const rest = await poll({ ...body, start, end, after, history, rotation, bytesMax: 1, waitMs: 0 })
    // `history` keeps lagging replicas from answering. If the range has split, one side may have only later changes.
    const wanted = rest.changes.filter((change) => change.version === version)
    changes = changes.concat(wanted)
    start = (wanted.length > 0 ? rest.resumeKey : null) ?? rest.end
  }
  return { ...page, changes, resumeKey: null }
}
