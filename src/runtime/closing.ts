/** Uses what was opened, and closes it however that ends. */
export async function closing<Open extends { close(): Promise<void> }, T>(
  opened: Open,
  use: (opened: Open) => Promise<T>,
): Promise<T> {
  try {
    return await use(opened);
  } finally {
    await opened.close();
  }
}

/** Like `promise.finally(end)`, which makes three promises. `end` does not wait. */
export function afterwards<T>(promise: Promise<T>, end: () => void): Promise<T> {
  return promise.then(
    (result) => {
      end();
      return result;
    },
    (error: unknown) => {
      end();
      throw error;
    },
  );
}
