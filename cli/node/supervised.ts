/** Messages of a node started by `dev` to its parent process, over the IPC channel. */
export type ChildMessage =
  | {
      readonly kind: 'ready'
      readonly node: number | null
      readonly clientAddress: string
      readonly peerAddress: string
    }
  | { readonly kind: 'failed'; readonly message: string }

export function tellParent(message: ChildMessage): void {
  // Errors are ignored: if the parent has ended, `watchParent` notices it.
  if (process.connected) process.send?.(message, undefined, undefined, () => {})
}

/** Calls `gone` when the parent process has ended in any way, because that closes the IPC channel. */
export function watchParent(gone: () => void): void {
  if (process.channel !== undefined) process.once('disconnect', gone)
}

export function isChildMessage(value: unknown): value is ChildMessage {
  if (typeof value !== 'object' || value === null || !('kind' in value)) return false
  return value.kind === 'ready' || value.kind === 'failed'
}
