import { expect, it } from 'vitest'
import { ReadBarrier } from '../../../src/store/storage/state/read-barrier.js'

function barrierWithTimers() {
  const timers = new Set<{ delayMs: number; action(): void }>()
  const barrier = new ReadBarrier({
    setTimer(delayMs, action) {
      const timer = { delayMs, action }
      timers.add(timer)
      return () => void timers.delete(timer)
    },
  })
  const open = new Map<string, () => void>()
  return {
    timers,
    running: () => [...open.keys()],
    read: (name: string) => barrier.read((end) => open.set(name, end)),
    remove: () => barrier.close((release) => open.set('delete', release)),
    end(name: string) {
      const end = open.get(name)!
      open.delete(name)
      end()
    },
    expire(): number {
      const [timer] = timers
      timers.delete(timer!)
      timer!.action()
      return timer!.delayMs
    },
  }
}

it('a delete runs after the open reads, and before later ones', () => {
  const { read, remove, end, running, timers } = barrierWithTimers()
  read('first')
  remove()
  read('second')
  expect(running()).toEqual(['first'])
  end('first')
  expect([running(), timers.size]).toEqual([['delete'], 0])
  end('delete')
  expect(running()).toEqual(['second'])
})

it('reads do not wait for a slow one, but a delete yields only once', () => {
  const { read, remove, end, running, expire, timers } = barrierWithTimers()
  read('slow')
  remove()
  read('waiting')
  expect(expire()).toBe(100)
  read('later')
  expect(running()).toEqual(['slow', 'waiting', 'later'])
  end('waiting')
  end('slow')
  read('last')
  expect([running(), timers.size]).toEqual([['later'], 0])
  end('later')
  expect(running()).toEqual(['delete'])
})
