const RANKS = '23456789TJQKA'
const KINDS = ['high card', 'a pair', 'a flush', 'a straight', 'a straight flush', 'three of a kind']

/** 52 cards such as 'T♠', in random order. For real money, use `randomInt` of node:crypto. */
export function shuffled(): string[] {
  const deck: string[] = []
  for (const suit of '♠♥♦♣') {
    for (const rank of RANKS) deck.splice(Math.floor(Math.random() * (deck.length + 1)), 0, rank + suit)
  }
  return deck
}

/**
 * Scores a hand from 0 to just below 6. The integer part is the kind of hand, and the fraction breaks ties by rank.
 * Aces are high.
 */
export function strengthOf(hand: readonly string[]): number {
  const [high = 0, middle = 0, low = 0] = hand.map((card) => RANKS.indexOf(card[0]!)).sort((a, b) => b - a)
  const fraction = (...ranks: number[]) => ranks.reduceRight((rest, rank) => (rank + rest) / 16, 0)
  const isFlush = new Set(hand.map((card) => card[1])).size === 1
  if (high === low) return 5 + fraction(high)
  if (high === middle || middle === low) return 1 + fraction(middle, high + low - middle)
  if (high - low === 2) return (isFlush ? 4 : 3) + fraction(high)
  return (isFlush ? 2 : 0) + fraction(high, middle, low)
}

export function kindOf(hand: readonly string[]): string {
  return KINDS[Math.floor(strengthOf(hand))]!
}
