/** The messages that a node started by `holdfast dev` sends to its parent process over the IPC channel. */
export type ChildMessage =
  | {
      readonly kind: 'ready'
      readonly node: number | null
      readonly clientAddress: string
      readonly peerAddress: string
    }
  | { readonly kind: 'failed'; readonly message: string }

export function notifyParent(message: ChildMessage): void {
  // Errors are ignored: if the parent has ended, `watchParent` notices it.
  if (process.connected) process.send?.(message, undefined, undefined, () => {})
}

/** Calls `onExit` when the parent process ends for any reason, which closes the IPC channel. */
export function watchParent(onExit: () => void): void {
  if (process.channel !== undefined) process.once('disconnect', onExit)
}

export function isChildMessage(value: unknown): value is ChildMessage {
  if (typeof value !== 'object' || value === null || !('kind' in value)) return false
  return value.kind === 'ready' || value.kind === 'failed'
}
