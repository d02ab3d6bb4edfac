package clientlib_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"strconv"

	"pegasus/clientlib"
)

func ExampleTable_Txn() {
	client, table := openExample()
	defer func() { _ = client.Close() }()
	ctx := context.Background()
	email, user, field := []byte("email:ada@example.com"), []byte("user:7"), []byte("email")

	for range 2 {
		res, err := table.Txn().
			If(clientlib.Compare(email, nil, clientlib.CheckTypeValueNotExist, nil)).
			Then(clientlib.OpSet(email, nil, user), clientlib.OpSet(user, field, email)).
			Else(clientlib.OpGet(email, nil)).
			Commit(ctx)
		switch {
		case err != nil:
			log.Panic(err)
		case res.Succeeded:
			fmt.Println("registered")
		default:
			fmt.Printf("taken by %s\n", res.Results[0].Value)
		}
	}
	// Output:
	// registered
	// taken by user:7
}

func ExampleTable_Update() {
	client, table := openExample()
	defer func() { _ = client.Close() }()
	ctx := context.Background()
	ann, bob := []byte("account:ann"), []byte("account:bob")
	if err := table.Set(ctx, ann, nil, []byte("100")); err != nil {
		log.Panic(err)
	}

	transfer := func(tx *clientlib.Tx) error {
		values, err := tx.BatchGet([]clientlib.CompositeKey{{HashKey: ann}, {HashKey: bob}})
		if err != nil {
			return err
		}
		from, _ := strconv.Atoi(string(values[0])) // a missing account has 0
		to, _ := strconv.Atoi(string(values[1]))
		if from < 70 {
			return errors.New("insufficient funds")
		}
		tx.Set(ann, nil, []byte(strconv.Itoa(from-70)))
		tx.Set(bob, nil, []byte(strconv.Itoa(to+70)))
		return nil
	}
	fmt.Println(table.Update(ctx, transfer))
	fmt.Println(table.Update(ctx, transfer))
	balance, err := table.Get(ctx, bob, nil)
	fmt.Printf("%s, %v\n", balance, err)
	// Output:
	// <nil>
	// insufficient funds
	// 70, <nil>
}
