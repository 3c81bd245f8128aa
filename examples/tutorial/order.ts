import { task, workflow } from 'holdfast/app'

export const charge = task('charge', async (_ctx, price: number) => {
  // A real shop would call its payment provider here.
  return `paid $${price}`
})

export const notify = task('notify', async (_ctx, receipt: string, trackingCode: string) => {
  return `${receipt}, shipped as ${trackingCode}`
})

export const order = workflow('order', (w, price: number) => {
  const receipt = w.run(charge, price)
  const trackingCode = w.waitForSignal<string>('shipped')
  return w.run(notify, receipt, trackingCode)
})
