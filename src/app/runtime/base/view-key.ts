import { createHash } from 'node:crypto'
import type { ViewInvocation } from '../../model/entity/views/view.js'

/** Identifies a view with its arguments, in a string that stays short however large they are. */
export function viewKeyOf({ view, args, checkedArgs = '' }: Omit<ViewInvocation, 'caller'>): string {
  // `args` is a MessagePack array. Only the empty array takes a single byte, and that common case needs no hash.
  return `${args.length === 1 ? '' : createHash('sha256').update(args).update(checkedArgs).digest('base64')} ${view}`
}
