'use client'
import { useSyncExternalStore } from 'react'
import { client } from '@/lib/client'

/** Shows whether the page is live. */
export function Connection() {
  const status = useSyncExternalStore(
    client.onStatus,
    () => client.status,
    () => 'idle',
  )
  if (status === 'idle') return null
  return <span className={`badge ${status}`}>{status === 'connected' ? 'Live' : 'Connecting…'}</span>
}
