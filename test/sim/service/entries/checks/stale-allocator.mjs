export const options = {
  state: () => ({ printed: 0, numbers: new Set() }),
  hosts: (state) => ({
    async "printer.internal"(request) {
      state.numbers.add((await request.json()).number);
      state.printed += 1;
      return new Response();
    },
  }),
  always: { "no invoice number is used twice": ({ printed, numbers }) => printed === numbers.size },
  sometimes: { "invoices are printed": ({ printed }) => printed > 3 },
};
